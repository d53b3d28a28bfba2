//! The init process of a program: starts it, reaps orphans, and kills everything when it exits.
#![allow(unsafe_code)] // `Command::pre_exec` runs between fork and exec.

use std::fmt::Display;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, setsid};

use super::resource_limits::ProgramCgroups;
use super::{
    NOT_FOUND, NOT_HELD, NOT_STARTED, PAUSE, ProgramConfig, RESUME, SHUT_DOWN, StateReport,
    process_tree, suspend,
};
use crate::namespaces::{mount_system, remount_sysfs};
use crate::proxy_exceptions::{is_proxy_variable, proxy_exceptions};
use longhaul_core::child::{Child, Start};
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::log::OrLog;
use longhaul_core::remedy;
use longhaul_testbed::user_account::UserAccount;

/// Runs the program to completion and returns its exit code.
pub(super) fn run(config: &ProgramConfig, output: OwnedFd, group: Option<&ProgramCgroups>) -> i32 {
    let _ = setsid();
    if let Some(Err(error)) = group.map(ProgramCgroups::join) {
        return report_failure("cannot apply the program's resource limits", &error);
    }
    if config.plain {
        if let Err(errno) = prctl::set_child_subreaper(true) {
            return report_failure(
                "cannot set PR_SET_CHILD_SUBREAPER to adopt the program's orphaned processes",
                &errno,
            );
        }
    } else {
        // Mounts from here on are private to the program, as the holder needs the original `/sys`.
        remount_sysfs();
        mount_system("proc", "/proc");
        mount_private_shm();
    }
    let child = match start(config, output) {
        Ok(child) => child,
        Err(error) => {
            let name = config.words.first().map_or("", String::as_str);
            let is_missing = error.kind() == io::ErrorKind::NotFound;
            let hint = if is_missing && remedy::is_shell_syntax(name) {
                "; this is the syntax of a shell, which needs `shell: true`"
            } else {
                remedy::for_program(name.as_ref(), &error)
            };
            let _ = writeln!(io::stderr(), "`{name}` cannot be started: {error}{hint}");
            return if is_missing { NOT_FOUND } else { NOT_STARTED };
        }
    };
    let Ok(main) = i32::try_from(child.id()) else {
        return report_failure("the program has an invalid process ID", &child.id());
    };
    StateReport::Running.print();
    let code = reap(Pid::from_raw(main), config.lasts, config.plain);
    if config.plain {
        // With a PID namespace, the kernel kills the remaining processes itself.
        process_tree::end();
    }
    code
}

/// Sleeps until the monotonic clock reaches `start_ns`.
fn wait_until(start_ns: u64) {
    let now = monotonic_ns().unwrap_or(u64::MAX);
    std::thread::sleep(Duration::from_nanos(start_ns.saturating_sub(now)));
}

pub(super) fn report_failure(what: &str, error: &dyn Display) -> i32 {
    let _ = writeln!(io::stderr(), "{what}: {error}");
    NOT_HELD
}

/// Mounts a private `/dev/shm`, so that a killed program leaves no shared memory behind. Errors are
/// logged, as a minimal image may lack that folder.
fn mount_private_shm() {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    let kind = Some("tmpfs");
    mount(kind, "/dev/shm", kind, flags, Some("mode=1777"))
        .or_log("cannot mount a private /dev/shm");
}

/// Starts the program, after waiting for its scheduled start time if it has one.
fn start(config: &ProgramConfig, output: OwnedFd) -> io::Result<Child> {
    let (name, args) = config.words.split_first().ok_or(Errno::EINVAL)?;
    let account = config.user.as_deref().map(UserAccount::find).transpose()?;
    if !config.folder.is_dir() {
        return Err(io::Error::other(format!(
            "its working directory {} does not exist; correct `cwd`",
            config.folder.display()
        )));
    }
    let mut command = Command::new(name);
    command
        .args(args)
        .current_dir(&config.folder)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output);
    if let Some(account) = &account {
        // A pod has no other way to change the ID, and holds only the trial's files.
        if !config.plain {
            account.check_drops_root()?;
        }
        command.envs(account.environment());
        config
            .own
            .iter()
            .try_for_each(|folder| account.chown_if_empty(folder))?;
    }
    // A proxy that the plan sets is part of the experiment.
    let mut variables = config.environment.iter();
    if !variables.any(|(name, _)| is_proxy_variable(name)) {
        command.envs(proxy_exceptions(
            || std::fs::read_to_string("/etc/hosts").unwrap_or_default(),
            std::env::vars_os(),
        ));
    }
    command.envs(config.environment.iter().cloned());
    // `spawn` reports only the errno of a failure in the child, so the message is sent through this
    // pipe.
    let (reasons, reason_writer) = io::pipe()?;
    // SAFETY: this process has one thread, so nothing holds a lock that the child needs.
    unsafe {
        command.pre_exec(move || {
            SigSet::empty().thread_set_mask()?;
            let assumed = account.as_ref().map_or(Ok(()), UserAccount::assume);
            assumed.inspect_err(|error| drop(write!(&reason_writer, "{error}")))
        });
    }
    if let Some(start_ns) = config.start_ns {
        wait_until(start_ns);
    }
    let spawned = command.start_private();
    // Closes the last writer of the pipe.
    drop(command);
    spawned.map_err(|error| match io::read_to_string(reasons) {
        Ok(reason) if !reason.is_empty() => io::Error::other(reason),
        _ => error,
    })
}

/// Reaps children until the `main` process exits, and returns its exit code. If `lasts` is set and
/// `main` succeeds, also waits for background processes, and fails if a signal has ended the last
/// one.
fn reap(main: Pid, lasts: bool, plain: bool) -> i32 {
    let mut wanted = SigSet::from_iter([Signal::SIGCHLD, PAUSE, RESUME, SHUT_DOWN]);
    let mut is_shutting_down = false;
    if plain {
        // Sent by the holder, or by the kernel if the holder dies.
        wanted.add(Signal::SIGTERM);
    }
    let mut code = None;
    let mut daemon_code = 0;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, own)) if pid == main => code = Some(own),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == main => {
                code = Some(128 + signal as i32);
            }
            Ok(WaitStatus::StillAlive) => {
                if let Some(code) = code.filter(|code| !is_shutting_down && (*code != 0 || !lasts))
                {
                    return code;
                }
                match wanted.wait() {
                    Ok(SHUT_DOWN) if !plain => {
                        is_shutting_down = true;
                        suspend::request_exit();
                    }
                    Ok(PAUSE) => suspend::stop(plain).print(),
                    Ok(RESUME) => suspend::resume(plain).print(),
                    Ok(Signal::SIGTERM) => return 128 + Signal::SIGTERM as i32,
                    _ => {}
                }
            }
            Ok(WaitStatus::Signaled(_, signal, _)) if lasts && code.is_some() => {
                daemon_code = 128 + signal as i32;
            }
            Ok(_) => daemon_code = 0,
            Err(Errno::EINTR) => {}
            Err(_) => return code.filter(|code| *code != 0).unwrap_or(daemon_code),
        }
    }
}
