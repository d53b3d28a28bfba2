//! Boots one User-Mode Linux kernel on the host for each job.
#![allow(unsafe_code)] // `Command::pre_exec` runs between fork and exec.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::Signal;
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{AccessFlags, Pid, access};
use tempfile::TempDir;

use crate::clock_watchdog::ClockWatchdog;
use crate::error::{UmlError, at, system};
use crate::job::{JobConfig, JobExit, shared};
use crate::{GuestJob, GuestSettings, Kernel, copy_tree, guest_init};
use longhaul_core::child::{Child, Start, die_with_parent, unblocked};
use longhaul_core::remedy;
use longhaul_core::units::Span;

const TICK: Duration = Duration::from_millis(20);
const MAX_OUTPUT_MIB: u64 = 1_024;
const KERNEL_LOG: &str = "kernel.log";
const LOG_LINES: usize = 8;

/// Prefix of the kernel log line that names a busy-waiting program that was interrupted.
const SPIN_MARK: &str = "vt.spin: ";

/// The destinations of a job's standard output and error.
pub type OutputStreams<'a> = [&'a mut dyn Write; 2];

/// Runs jobs in virtual time. Share it between threads to run several in parallel.
#[derive(Debug)]
pub struct UmlMachine {
    kernel: Kernel,
    settings: GuestSettings,
    /// Each usable CPU, with the number of kernels running on it.
    cpus: Mutex<Vec<(usize, usize)>>,
}

/// A job that has run to completion.
#[derive(Debug)]
pub struct FinishedJob {
    /// The exit code, or 128 plus the signal that killed the job.
    pub code: u8,
    /// The virtual time that the job took.
    pub elapsed: Span,
    /// Reasons why the result may be misleading or not reproducible.
    pub caveats: Vec<String>,
    folder: TempDir,
}

impl FinishedJob {
    /// Returns the host's copy of the guest's [`OUT`](crate::OUT) directory. It is deleted when
    /// `self` is dropped.
    pub fn out(&self) -> PathBuf {
        self.folder.path().join(shared::OUT)
    }

    /// Returns the directory with copies of the files that the job wrote below its working
    /// directory. It exists only if there were any.
    pub fn changed(&self) -> PathBuf {
        self.folder.path().join(shared::CHANGED)
    }
}

impl UmlMachine {
    pub fn new(kernel: Kernel, settings: GuestSettings) -> Result<Self, UmlError> {
        let allowed = sched_getaffinity(Pid::from_raw(0))
            .map_err(system("cannot list the available CPUs"))?;
        let mut cpus: Vec<usize> = (0..CpuSet::count())
            .filter(|cpu| allowed.is_set(*cpu) == Ok(true))
            .collect();
        // The scheduler has already spread concurrent commands across CPUs, so each command tries
        // its current CPU first.
        let current = cpus.iter().position(|cpu| Ok(*cpu) == sched_getcpu());
        cpus.rotate_left(current.unwrap_or(0));
        let cpus = Mutex::new(cpus.into_iter().map(|cpu| (cpu, 0)).collect());
        Ok(Self {
            kernel,
            settings,
            cpus,
        })
    }

    pub fn kernel(&self) -> &Kernel {
        &self.kernel
    }

    pub fn settings(&self) -> &GuestSettings {
        &self.settings
    }

    /// Runs a job in a new kernel, which is killed as soon as `stop` is set.
    pub fn run(
        &self,
        job: &GuestJob,
        streams: OutputStreams<'_>,
        stop: &AtomicBool,
    ) -> Result<FinishedJob, UmlError> {
        self.run_with(&self.settings, job, streams, stop)
    }

    /// Like [`Self::run`], with other settings than the machine's.
    pub fn run_with(
        &self,
        settings: &GuestSettings,
        job: &GuestJob,
        streams: OutputStreams<'_>,
        stop: &AtomicBool,
    ) -> Result<FinishedJob, UmlError> {
        let program =
            std::env::current_exe().map_err(system("cannot find the longhaul executable"))?;
        let folder = tempfile::Builder::new()
            .prefix("longhaul-virtual.")
            // The copies of the inputs do not keep their modes.
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()
            .map_err(system("cannot create a temporary folder"))?;
        let shared = folder.path();
        for (from, to) in &job.inputs {
            copy_tree(from, &shared.join(shared::IN).join(to))?;
        }
        let config = JobConfig {
            job: job.clone(),
            program: program.clone().into(),
            settings: settings.clone(),
        };
        let config = serde_json::to_vec(&config).map_err(system("cannot serialise the job"))?;
        fs::write(shared.join(shared::JOB), config)
            .map_err(remedy::writing)
            .map_err(at("cannot write to", shared))?;

        let command = self.command(settings, job.seed, &program, shared)?;
        let slot = self.take_cpu();
        let status = supervise(command, slot.cpu, shared, streams, stop)?;
        let exit = fs::read(shared.join(shared::EXIT))
            .ok()
            .and_then(|bytes| longhaul_core::json::from_slice(&bytes).ok());
        match exit {
            Some(JobExit::Code {
                code,
                elapsed,
                was_out_of_memory,
            }) => {
                let mut caveats: Vec<String> = spinners(shared)
                    .iter()
                    .map(|name| {
                        format!(
                            "`{name}` computed for seconds without a system call and had to be \
                         interrupted, so this run is not repeatable."
                        )
                    })
                    .collect();
                if was_out_of_memory {
                    caveats.push(format!(
                        "The virtual-time kernel killed a program for lack of memory; raise \
                         --memory above {} MiB.",
                        settings.memory_mib
                    ));
                }
                Ok(FinishedJob {
                    code,
                    elapsed,
                    caveats,
                    folder,
                })
            }
            Some(JobExit::TimeLimit) => Err(UmlError::TimeLimit(job.time_limit)),
            Some(JobExit::Failed(message)) => Err(UmlError::Guest(message)),
            None => {
                let log = read_log(shared);
                let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with(' ')).collect();
                Err(UmlError::Crashed {
                    status,
                    log: lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"),
                })
            }
        }
    }

    fn command(
        &self,
        settings: &GuestSettings,
        seed: u64,
        program: &Path,
        shared: &Path,
    ) -> Result<Command, UmlError> {
        let GuestSettings {
            memory_mib,
            syscall_cost,
            fsync_cost,
            ..
        } = settings;
        let log = File::create(shared.join(KERNEL_LOG))
            .map_err(remedy::writing)
            .map_err(at("cannot write to", shared))?;
        let mut command = Command::new(self.kernel.path());
        command
            .args([
                "time-travel=inf-cpu",
                "seccomp=auto",
                "root=/dev/root",
                "rootfstype=hostfs",
                "ro",
            ])
            // Input from the host would arrive at times that are not reproducible.
            .args([
                "con=null",
                "stderr=1",
                "console=stderr",
                "loglevel=4",
                "umid=guest",
            ])
            .args([
                format!("time-travel-start={}", guest_init::BOOT_TIME.as_nanos()),
                format!("mem={memory_mib}M"),
                format!("vt.seed={seed}"),
                format!("vt.syscall={}", syscall_cost.as_nanos()),
                format!("vt.fsync={}", fsync_cost.as_nanos()),
            ])
            .args([
                quoted("init=", program)?,
                "--".into(),
                guest_init::COMMAND.into(),
                quoted("", shared)?,
            ])
            .env_clear()
            .env("HOME", shared)
            .env("TMPDIR", memory_folder(*memory_mib)?)
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(at("cannot write to", shared))?)
            .stderr(log)
            // Use a separate process group, as the kernel signals its whole group when it halts.
            .process_group(0);
        Ok(command)
    }

    /// Reserves the least used CPU for a kernel and its programs. Execution alternates between
    /// them, which is about four times slower across CPUs.
    fn take_cpu(&self) -> CpuReservation<'_> {
        let mut cpus = self.cpus.lock().unwrap_or_else(PoisonError::into_inner);
        let least_used = cpus.iter_mut().min_by_key(|(_, kernels)| *kernels);
        let cpu = least_used.map_or(0, |(cpu, kernels)| {
            *kernels += 1;
            *cpu
        });
        CpuReservation { machine: self, cpu }
    }
}

/// A CPU reservation for one kernel, released on drop.
struct CpuReservation<'a> {
    machine: &'a UmlMachine,
    cpu: usize,
}

impl Drop for CpuReservation<'_> {
    fn drop(&mut self) {
        let mut cpus = self
            .machine
            .cpus
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some((_, kernels)) = cpus.iter_mut().find(|(cpu, _)| *cpu == self.cpu) {
            *kernels -= 1;
        }
    }
}

/// A kernel that is killed when this is dropped. Its programs die with it.
struct KernelProcess(Child);

impl Drop for KernelProcess {
    fn drop(&mut self) {
        self.0.stop();
    }
}

fn supervise(
    mut command: Command,
    cpu: usize,
    shared: &Path,
    mut streams: OutputStreams<'_>,
    stop: &AtomicBool,
) -> Result<ExitStatus, UmlError> {
    let mut sources = Vec::new();
    for name in shared::STREAMS {
        let path = shared.join(name);
        sources.push(
            File::create(&path)
                .and_then(|_| File::open(&path))
                .map_err(at("cannot create", &path))?,
        );
    }
    let mut only = CpuSet::new();
    only.set(cpu)
        .map_err(system("cannot select a CPU for the virtual-time kernel"))?;
    die_with_parent(unblocked(&mut command), Signal::SIGKILL);
    // SAFETY: only system calls are made, on values that live in the closure.
    unsafe {
        command.pre_exec(move || {
            // Disable core dumps: a panic aborts the kernel, and the dump would be as large as its
            // memory.
            setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
            Ok(sched_setaffinity(Pid::from_raw(0), &only)?)
        });
    }
    let mut kernel = KernelProcess(
        command
            .start()
            .map_err(system("cannot start the virtual-time kernel"))?,
    );
    let mut watchdog = ClockWatchdog::new(Pid::from_raw(kernel.0.id().cast_signed()));
    let mut printed = 0;
    loop {
        let status = kernel
            .0
            .try_wait()
            .map_err(system("cannot wait for the virtual-time kernel to exit"))?;
        for (source, stream) in sources.iter_mut().zip(&mut streams) {
            printed += io::copy(source, stream)
                .and_then(|count| stream.flush().map(|()| count))
                .map_err(system("cannot forward the job's output"))?;
        }
        if let Some(status) = status {
            return Ok(status);
        }
        if stop.load(Ordering::Relaxed) {
            return Err(UmlError::Interrupted);
        }
        if printed > MAX_OUTPUT_MIB << 20 {
            return Err(UmlError::TooMuchOutput(MAX_OUTPUT_MIB));
        }
        watchdog.check(|| spinners(shared).pop().unwrap_or_default())?;
        std::thread::sleep(TICK);
    }
}

fn read_log(shared: &Path) -> String {
    String::from_utf8_lossy(&fs::read(shared.join(KERNEL_LOG)).unwrap_or_default()).into_owned()
}

/// Returns the names of the busy-waiting programs that the watchdog interrupted, without
/// duplicates.
fn spinners(shared: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for name in read_log(shared)
        .lines()
        .filter_map(|line| line.strip_prefix(SPIN_MARK))
        .map(str::to_owned)
    {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Quotes a path for the kernel's command line, which supports quotation marks but no escapes.
fn quoted(prefix: &str, path: &Path) -> Result<OsString, UmlError> {
    let path = std::path::absolute(path).map_err(at("cannot find", path))?;
    if path
        .as_os_str()
        .as_bytes()
        .iter()
        .any(|byte| b"\"\n".contains(byte))
    {
        return Err(UmlError::Path(path));
    }
    let mut argument = OsString::from(format!("{prefix}\""));
    argument.extend([path.as_os_str(), "\"".as_ref()]);
    Ok(argument)
}

/// Finds a folder for the file that backs the kernel's memory. The kernel dies if that file cannot
/// grow.
fn memory_folder(memory_mib: u32) -> Result<PathBuf, UmlError> {
    let given = std::env::var_os("TMPDIR").and_then(|folder| std::path::absolute(folder).ok());
    let usual = ["/dev/shm", "/tmp", "/var/tmp"].map(PathBuf::from);
    given
        .into_iter()
        .chain(usual)
        .find(|folder| can_hold_memory(folder, memory_mib))
        .ok_or(UmlError::NoMemoryFolder(memory_mib))
}

/// Returns `true` if `folder` is writable, has `memory_mib` free, and allows execution.
fn can_hold_memory(folder: &Path, memory_mib: u32) -> bool {
    access(folder, AccessFlags::W_OK).is_ok()
        && statvfs(folder).is_ok_and(|system| {
            let free = u128::from(system.blocks_available()) * u128::from(system.fragment_size());
            free >= u128::from(memory_mib) << 20 && !system.flags().contains(FsFlags::ST_NOEXEC)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_argument_paths_are_quoted_or_rejected() {
        assert_eq!(
            quoted("init=", Path::new("/a b/c")).ok(),
            Some(r#"init="/a b/c""#.into())
        );
        assert!(matches!(
            quoted("", Path::new("/a\" mem=1")),
            Err(UmlError::Path(_))
        ));
    }
}
