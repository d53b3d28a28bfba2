//! Creates the Linux namespaces of a lab, and enters those of a node.
#![allow(unsafe_code)] // `fork` is unsafe to call, from single-threaded processes only; `pre_exec` runs between fork and exec.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::{fstat, stat};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, Uid, fork, sethostname};

use super::program::{HOLD_COMMAND, PAUSE, RESUME, SHUT_DOWN};
use longhaul_core::child::die_with_parent;
use longhaul_core::log::{self, OrLog};
use longhaul_core::terminal;
use longhaul_tc::namespaces::{
    Namespace, NamespaceSetupError, SetupStep, SystemSettings, diagnose, enter_user_namespace,
};
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::NodeNamespaces;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Moves this process into new mount and network namespaces, and its next child into a new PID
/// namespace. Also creates a user namespace unless root's privileges suffice, and returns `true` if
/// it did.
pub(super) fn isolate() -> Result<bool, NamespaceSetupError> {
    let all = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWPID;
    let needs_user_namespace = !(Uid::effective().is_root() && unshare(all).is_ok());
    if needs_user_namespace {
        enter_user_namespace(0, 0)?;
        // Create the namespaces one at a time, so that an error can name the kind that failed.
        Namespace::Mount.create()?;
        Namespace::Network.create()?;
        Namespace::Pid.create()?;
    }
    keep_mounts_inside()?;
    Ok(needs_user_namespace)
}

/// Stops new mounts from propagating to the host. Unmounts on the host still propagate here, so
/// that a lab does not keep a disk busy.
pub fn keep_mounts_inside() -> Result<(), NamespaceSetupError> {
    let inward = MsFlags::MS_REC | MsFlags::MS_SLAVE;
    mount(None::<&str>, "/", None::<&str>, inward, None::<&str>)
        .map_err(|errno| NamespaceSetupError::new(SetupStep::Mount, errno))
}

/// Ensures that children can create namespaces, by entering a new user namespace if necessary.
pub(super) fn allow_namespaces() -> Result<(), TestbedError> {
    let wanted = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWIPC;
    let child = fork_child(|| i32::from(unshare(wanted).is_err()))?;
    if matches!(waitpid(child, None), Ok(WaitStatus::Exited(_, 0))) {
        return Ok(());
    }
    let settings = SystemSettings::read();
    enter_user_namespace(0, 0).map_err(|error| diagnose(error, &settings).one_line().into())
}

/// Converts a failed namespace operation into an error that [`explain`] can diagnose later.
pub(super) fn refused(error: NamespaceSetupError) -> TestbedError {
    TestbedError::boxed(error)
}

/// Adds the cause and a remedy to an error from [`refused`]. Other errors are returned unchanged.
pub(super) fn explain(error: TestbedError, settings: &SystemSettings) -> TestbedError {
    match error.downcast::<NamespaceSetupError>() {
        Ok(failure) => TestbedError::new(ErrorKind::NoUserNamespaces, diagnose(*failure, settings)),
        Err(other) => other,
    }
}

/// Forks. The child runs `child` and exits with the code that it returns.
///
/// Call only while the process has one thread: the child of a threaded process may hold locks that
/// are never released.
pub(super) fn fork_child(child: impl FnOnce() -> i32) -> Result<Pid, TestbedError> {
    // SAFETY: the process is single-threaded here, so the child inherits no lock held by another
    // thread.
    match unsafe { fork() }.map_err(|errno| system("cannot fork")(errno.into()))? {
        ForkResult::Parent { child } => Ok(child),
        ForkResult::Child => std::process::exit(child()),
    }
}

/// Creates a network namespace on a new thread and runs `inside` there. The calling thread is
/// unaffected.
pub(super) fn with_new_network<T: Send>(
    inside: impl FnOnce() -> T + Send,
) -> Result<(OwnedFd, T), TestbedError> {
    std::thread::scope(|scope| {
        let thread = scope.spawn(log::inherit(|| {
            Namespace::Network.create().map_err(refused)?;
            let namespace = File::open("/proc/thread-self/ns/net")
                .map_err(system("cannot open a network namespace"))?;
            Ok((OwnedFd::from(namespace), inside()))
        }));
        thread.join().unwrap_or_else(|_| {
            let panicked = io::Error::other("thread panicked");
            Err(system("cannot create a network namespace")(panicked))
        })
    })
}

/// Opens the namespaces of the calling process, with `net` as the network namespace. The user
/// namespace is included only if the lab has its own.
pub(super) fn lab_namespaces(net: OwnedFd, own_user_namespace: bool) -> io::Result<NodeNamespaces> {
    Ok(NodeNamespaces {
        user: own_user_namespace.then(|| open_own("user")).transpose()?,
        mount: open_own("mnt")?,
        pid: open_own("pid")?,
        net,
    })
}

fn open_own(kind: &str) -> io::Result<OwnedFd> {
    File::open(format!("/proc/self/ns/{kind}")).map(OwnedFd::from)
}

/// Moves the calling, single-threaded process into a node's namespaces. Only its future children
/// are in the lab's PID namespace.
pub fn enter(namespaces: &NodeNamespaces) -> Result<(), TestbedError> {
    join_all(namespaces)?;
    remount_sysfs();
    Ok(())
}

fn join(fd: &OwnedFd, kind: CloneFlags, name: &str) -> Result<(), TestbedError> {
    setns(fd.as_fd(), kind)
        .map_err(|errno| system(format!("cannot enter the {name} namespace"))(errno.into()))
}

fn join_all(namespaces: &NodeNamespaces) -> Result<(), TestbedError> {
    let folder = std::env::current_dir().ok();
    if let Some(user) = &namespaces.user {
        enter_user(user)?;
    }
    join(&namespaces.mount, CloneFlags::CLONE_NEWNS, "mount")?;
    join(&namespaces.pid, CloneFlags::CLONE_NEWPID, "process")?;
    join(&namespaces.net, CloneFlags::CLONE_NEWNET, "network")?;
    if let Some(folder) = folder
        && let Err(error) = std::env::set_current_dir(&folder)
    {
        let _ = writeln!(
            terminal::errors(),
            "warning: cannot enter {} in the lab, so the working directory is /: {error}",
            folder.display()
        );
    }
    Ok(())
}

/// Moves the calling, single-threaded process into a lab and forks a child that dies with the lab.
/// The child runs `inside` with the namespaces of all nodes. Returns the child's PID.
pub fn settle_in(
    mut nodes: Vec<NodeNamespaces>,
    inside: impl FnOnce(Vec<NodeNamespaces>) -> i32,
) -> Result<Pid, TestbedError> {
    let first = nodes.first().ok_or("the lab has no nodes".to_owned())?;
    // Keep `/sys`, as a new mount would hide the cgroups that limit the programs.
    join_all(first)?;
    for node in &mut nodes {
        // `setns` fails for the user namespace that a process is already in.
        node.user = None;
    }
    fork_child(|| inside(nodes))
}

/// Sets the host name for the calling process and its children, in a new UTS namespace. A failure
/// only prints a note, as the name is informational.
pub fn name_host(name: &str) {
    match Namespace::Uts.create() {
        Ok(()) => {
            sethostname(name).or_log("cannot set the host name");
        }
        Err(error) => {
            let reason = diagnose(error, &SystemSettings::read()).one_line();
            let _ = writeln!(
                io::stderr(),
                "warning: cannot set the node's host name, so it keeps the machine's: {reason}"
            );
        }
    }
}

/// Moves the calling, single-threaded process into a lab's user namespace, which permits it to
/// enter the lab's network namespaces.
pub fn enter_user(user: &OwnedFd) -> Result<(), TestbedError> {
    if is_current_user_namespace(user) {
        return Ok(());
    }

    longhaul_testbed::runtime_folder::pin();
    join(user, CloneFlags::CLONE_NEWUSER, "user")
}

/// Returns `true` if this process is in the namespace already, in which case `setns` would fail.
fn is_current_user_namespace(user: &OwnedFd) -> bool {
    match (fstat(user), stat("/proc/self/ns/user")) {
        (Ok(wanted), Ok(own)) => (wanted.st_dev, wanted.st_ino) == (own.st_dev, own.st_ino),
        _ => false,
    }
}

/// Moves the calling thread into a node's network namespace. Open sockets stay in their original
/// namespace.
pub fn enter_network(network: &OwnedFd) -> Result<(), TestbedError> {
    setns(network.as_fd(), CloneFlags::CLONE_NEWNET)
        .map_err(|errno| system("cannot enter the network namespace")(errno.into()))
}

/// Makes `command` start in a node's network namespace and die with the calling thread.
///
/// It is not in the lab's PID namespace, so it outlives the lab. It inherits the caller's files,
/// working directory and user, but not its blocked signals, so it can still be terminated.
pub fn place_in(command: &mut Command, namespaces: &NodeNamespaces) -> io::Result<()> {
    let user = namespaces
        .user
        .as_ref()
        .filter(|user| !is_current_user_namespace(user))
        .map(OwnedFd::try_clone)
        .transpose()?;
    let net = namespaces.net.try_clone()?;
    start_inside(command, Signal::SIGKILL, move || {
        if let Some(user) = &user {
            setns(user.as_fd(), CloneFlags::CLONE_NEWUSER)?;
        }
        setns(net.as_fd(), CloneFlags::CLONE_NEWNET)
    });
    Ok(())
}

/// Makes `command` start in the caller's namespaces, and receive `death_signal` when the calling
/// thread dies.
pub(super) fn place_here(command: &mut Command, death_signal: Signal) {
    start_inside(command, death_signal, || Ok(()));
}

fn start_inside(
    command: &mut Command,
    death_signal: Signal,
    enter: impl Fn() -> nix::Result<()> + Send + Sync + 'static,
) {
    let blocked = blocked_at_start(command);
    // SAFETY: between fork and exec only system calls are made, on descriptors that live in the
    // closure.
    unsafe {
        command.pre_exec(move || {
            blocked.thread_set_mask()?;
            Ok(enter()?)
        });
    }
    die_with_parent(command, death_signal);
}

/// Returns the signals to block when `command` starts. Without this, a control signal could kill a
/// program's supervisor process before it is ready to handle it.
fn blocked_at_start(command: &Command) -> SigSet {
    if command.get_args().next() == Some(OsStr::new(HOLD_COMMAND)) {
        SigSet::from_iter([PAUSE, RESUME, SHUT_DOWN])
    } else {
        SigSet::empty()
    }
}

/// Mounts a `/sys` that shows the node's interfaces, in a new mount namespace. Errors are logged,
/// as programs that use netlink do not need it.
pub(super) fn remount_sysfs() {
    let separated = Namespace::Mount
        .create()
        .and_then(|()| keep_mounts_inside());
    if separated.or_log("cannot mount the node's /sys").is_some() {
        mount_system("sysfs", "/sys");
    }
}

/// Mounts a kernel file system. Errors are logged: containers with a masked `/proc` refuse the
/// mount, and labs work without it.
pub(super) fn mount_system(kind: &str, folder: &str) {
    mount(
        Some(kind),
        folder,
        Some(kind),
        MsFlags::empty(),
        None::<&str>,
    )
    .or_log("cannot mount a kernel file system");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocked(subcommand: &str) -> [bool; 3] {
        let mut command = Command::new("longhaul");
        let blocked = blocked_at_start(command.args([subcommand, "{}"]));
        [PAUSE, RESUME, Signal::SIGTERM].map(|signal| blocked.contains(signal))
    }

    #[test]
    fn only_program_supervisors_start_with_blocked_signals() {
        assert_eq!(blocked(HOLD_COMMAND), [true, true, false]);
        assert_eq!(blocked("service"), [false; 3]);
    }
}
