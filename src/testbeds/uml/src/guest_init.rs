//! The guest's init process: sets up its file systems, runs the job, and powers off.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, wait};
use nix::unistd::{Pid, pivot_root, sethostname};

use crate::job::{INSIDE_VARIABLE, JobConfig, JobExit, shared};
use crate::{OUT, WORK, copy_tree};
use longhaul_core::child::Start;
use longhaul_core::units::Span;
use longhaul_tc::netlink::{Connection, link};

/// The hidden subcommand that runs [`main`].
pub const COMMAND: &str = "virtual-init";

/// The wall-clock time at which a job starts: 2026-01-01T00:00:00Z.
const START_TIME: Duration = Duration::from_hours(490_896);

/// The wall-clock time at which the kernel boots. It precedes the job's start, as programs such as
/// `ping` interpret an uptime of 0 s as "never".
pub(crate) const BOOT_TIME: Duration = START_TIME.saturating_sub(Duration::from_secs(100));

/// The guest's mount point for the directory shared with the host.
const HOST: &str = "/run/longhaul/host";
/// The upper layer of the root overlay file system, which receives all of the guest's changes to
/// the host's files.
pub const CHANGES: &str = "/run/longhaul/changes";
/// A folder in `PATH` that contains this program.
const BIN: &str = "/run/longhaul/bin";
const TEMPORARY: &str = "/run/tmp";

/// Runs the job in the host's folder `shared`, and powers off. Returns only if this is not a
/// guest's init process.
pub fn main(shared: &Path) -> ExitCode {
    if Pid::this() != Pid::from_raw(1) || !is_guest() {
        return ExitCode::from(2);
    }
    let exit = mount_all(shared)
        .and_then(|()| run())
        .unwrap_or_else(|error| JobExit::Failed(format!("{error:#}")));
    // If this file is missing, the host reports the kernel's log instead.
    let _ = fs::write(
        Path::new(HOST).join(shared::EXIT),
        serde_json::to_vec(&exit).unwrap_or_default(),
    );
    let _ = fs::write("/dev/kmsg", format!("<3>longhaul: {exit:?}\n"));
    nix::unistd::sync();
    let _ = power_off();
    ExitCode::from(2)
}

fn is_guest() -> bool {
    nix::sys::utsname::uname()
        .is_ok_and(|name| name.release().to_string_lossy().contains("-longhaul"))
}

#[allow(unsafe_code)] // The safe wrapper is behind a feature that nothing else needs.
fn power_off() -> nix::Result<()> {
    // SAFETY: the call takes only an integer.
    nix::errno::Errno::result(unsafe { nix::libc::reboot(nix::libc::RB_POWER_OFF) }).map(drop)
}

fn mount_at(target: &str, kind: &str, options: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(target)
        .and_then(|()| {
            Ok(mount(
                Some(kind),
                target,
                Some(kind),
                MsFlags::empty(),
                Some(options),
            )?)
        })
        .with_context(|| format!("cannot mount {kind} on {target}"))
}

/// Replaces the host's read-only root by an overlay on it, whose changes are kept in memory.
fn mount_all(shared: &Path) -> anyhow::Result<()> {
    let none = Path::new("");
    mount_at("/dev", "devtmpfs", none)?;
    mount_at("/run", "tmpfs", Path::new("mode=755,size=90%"))?;
    mount_at(HOST, "hostfs", shared)?;
    for folder in [CHANGES, "/run/longhaul/overlay"] {
        fs::create_dir(folder)?;
    }
    let root = "/run/longhaul/root";
    mount_at(
        root,
        "overlay",
        Path::new(&format!(
            "lowerdir=/,upperdir={CHANGES},workdir=/run/longhaul/overlay"
        )),
    )?;
    for folder in ["/dev", "/run"] {
        let flags = MsFlags::MS_BIND;
        mount(
            Some(folder),
            format!("{root}{folder}").as_str(),
            None::<&str>,
            flags,
            None::<&str>,
        )
        .with_context(|| format!("cannot bind-mount {folder}"))?;
    }
    std::env::set_current_dir(root)?;
    pivot_root(".", ".")
        .and_then(|()| umount2(".", MntFlags::MNT_DETACH))
        .context("cannot change the root directory")?;
    std::env::set_current_dir("/")?;
    mount_at(HOST, "hostfs", shared)?;
    // Programs that run already must see the disks that are mounted later.
    let absent = None::<&str>;
    mount(absent, "/run", absent, MsFlags::MS_SHARED, absent).context("share /run")?;
    for (target, kind) in [
        ("/proc", "proc"),
        ("/sys", "sysfs"),
        ("/dev/pts", "devpts"),
        ("/dev/shm", "tmpfs"),
    ] {
        mount_at(target, kind, none)?;
    }
    symlink("/proc/self/fd", "/dev/fd")?;
    for (number, name) in ["stdin", "stdout", "stderr"].into_iter().enumerate() {
        symlink(format!("/proc/self/fd/{number}"), format!("/dev/{name}"))?;
    }
    for folder in [TEMPORARY, OUT] {
        fs::create_dir_all(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

fn set_up_network(memory_mib: u32) -> anyhow::Result<()> {
    sethostname("virtual")?;
    let mut connection = Connection::open()?;
    let loopback = link::find(&mut connection, "lo")?.context("there is no loopback interface")?;
    connection.execute_one(link::set_up(&loopback))?;
    // All nodes share this limit. The default of a small machine would throttle fast, long paths.
    let pages = u64::from(memory_mib) * 256;
    fs::write(
        "/proc/sys/net/ipv4/tcp_mem",
        format!("{} {} {}", pages / 4, pages / 3, pages / 2),
    )?;
    Ok(())
}

fn run() -> anyhow::Result<JobExit> {
    let host = Path::new(HOST);
    let config: JobConfig = longhaul_core::json::from_slice(&fs::read(host.join(shared::JOB))?)?;
    set_up_network(config.settings.memory_mib).context("cannot set up the network")?;
    copy_tree(&host.join(shared::IN), Path::new(WORK))?;
    fs::create_dir(BIN)?;
    symlink(&config.program, Path::new(BIN).join("longhaul"))?;

    thread::sleep(
        (SystemTime::UNIX_EPOCH + START_TIME)
            .duration_since(SystemTime::now())
            .unwrap_or_default(),
    );
    let start = Instant::now();
    let code = run_command(&config)?;
    let elapsed = Span::from_nanos(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX));
    copy_tree(Path::new(OUT), &host.join(shared::OUT))?;
    if config.job.returns_changes {
        let directory = Path::new(&config.job.directory);
        copy_tree(
            &Path::new(CHANGES).join(directory.strip_prefix("/")?),
            &host.join(shared::CHANGED),
        )?;
    }
    let counters = procfs::vmstat().unwrap_or_default();
    let was_out_of_memory = counters.get("oom_kill").is_some_and(|kills| *kills > 0);
    Ok(code.map_or(JobExit::TimeLimit, |code| JobExit::Code {
        code,
        elapsed,
        was_out_of_memory,
    }))
}

/// Runs the job's command and kills all remaining processes. Returns the exit code, or `None` at
/// the time limit.
fn run_command(config: &JobConfig) -> anyhow::Result<Option<u8>> {
    let JobConfig {
        job,
        program,
        settings,
    } = config;
    let mut child = Command::new(program)
        .arg0("longhaul")
        .args(&job.arguments)
        .current_dir(&job.directory)
        .env_clear()
        .envs(&settings.environment)
        .env("PATH", format!("{BIN}:{}", settings.search_path()))
        .env("TMPDIR", TEMPORARY)
        .env("LONGHAUL_RUNTIME_DIR", "/run/longhaul/labs")
        .env(INSIDE_VARIABLE, "1")
        .stdin(File::open("/dev/null")?)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .start()
        .with_context(|| {
            format!(
                "cannot run {} in {} (neither path may be under /run or /dev)",
                program.display(),
                job.directory.display()
            )
        })?;
    let pid = Pid::from_raw(child.id().cast_signed());
    let pipes: [Option<Box<dyn io::Read + Send>>; 2] = [
        child.stdout.take().map(|pipe| Box::new(pipe) as _),
        child.stderr.take().map(|pipe| Box::new(pipe) as _),
    ];
    Ok(thread::scope(|scope| {
        for (mut pipe, name) in pipes.into_iter().flatten().zip(shared::STREAMS) {
            scope.spawn(move || {
                io::copy(
                    &mut pipe,
                    &mut File::options()
                        .append(true)
                        .open(Path::new(HOST).join(name))?,
                )
            });
        }
        let (sender, ended) = mpsc::channel();
        // As init, this process reaps all orphans until none is left.
        scope.spawn(move || {
            while let Ok(status) = wait() {
                let code = match status {
                    WaitStatus::Exited(process, code) if process == pid => code,
                    WaitStatus::Signaled(process, signal, _) if process == pid => {
                        128 + signal as i32
                    }
                    _ => continue,
                };
                let _ = sender.send(u8::try_from(code).unwrap_or(2));
            }
        });
        let code = ended.recv_timeout(job.time_limit.as_duration()).ok();
        let _ = kill(Pid::from_raw(-1), Signal::SIGKILL);
        code
    }))
}
