//! Connects a lab's gateway through `pasta`, which forwards connections in user space.

use std::fs;
use std::io::{self, Read, Seek, Write};
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::unistd::{Pid, pause};

use super::gateway::{OUTSIDE, default_router, routes};
use super::lab_process::die_with;
use super::large_datagrams::OUTSIDE_MTU;
use super::namespaces::{enter_network, enter_user, fork_child};
use super::uplink_error::UplinkError;
use longhaul_agent::process_control::{ProcessHandle, leave_starter};
use longhaul_core::child::{Child, Start, die_with_parent};
use longhaul_core::sanitize::excerpt;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;
use longhaul_testbed::network_namespace::NodeNamespaces;

pub(super) const PASTA: &str = "pasta";

/// The gateway's next hop, for which `pasta` answers.
pub const ROUTER: Ipv4Addr = Ipv4Addr::new(198, 19, 255, 253);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Starts `pasta`, and waits until the gateway has a default route.
pub(super) fn start(gateway: &NodeNamespaces) -> Result<Child, UplinkError> {
    let anchor = start_anchor(gateway)?;
    // Use a file, as an unread pipe would block `pasta`.
    let mut errors = tempfile::tempfile().map_err(system(
        "cannot create a temporary file for the error output of `pasta`",
    ))?;
    let mut pasta = spawn(gateway, anchor, &errors).map_err(system("cannot start `pasta`"))?;
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    while Instant::now() < deadline {
        let routes =
            routes(Some(anchor)).map_err(system("cannot read the routes of the lab's gateway"))?;
        let status = pasta
            .try_wait()
            .map_err(system("cannot check whether `pasta` is running"))?;
        if status.is_some() {
            break;
        }
        if default_router(&routes).is_some() {
            return Ok(pasta);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    pasta.stop();
    let errors = errors
        .rewind()
        .and_then(|()| io::read_to_string(errors))
        .map_err(system("cannot read why `pasta` failed"))?;
    let message = errors.lines().rfind(|line| !line.contains("syslog"));
    Err(UplinkError::Pasta(excerpt(
        message.unwrap_or("it gave the lab no route"),
    )))
}

/// Returns the warning for a gateway whose TCP is left to `pasta`.
pub fn no_relay_warning(error: &io::Error) -> String {
    format!(
        "cannot relay to other hosts: {error}; limited downloads may be too slow, closed ports may \
         time out, and large datagrams may be cut; run `modprobe -a nfnetlink_log nft_log nft_nat`"
    )
}

fn spawn(gateway: &NodeNamespaces, anchor: Pid, errors: &fs::File) -> io::Result<Child> {
    let mut command = Command::new(PASTA);
    command
        .args(["--foreground", "--quiet", "--config-net", "--ipv4-only"])
        .args(["--ns-ifname", OUTSIDE])
        // Forward no ports in either direction.
        .args(["-t", "none", "-u", "none", "-T", "none", "-U", "none"])
        .args(["--mtu", &OUTSIDE_MTU.to_string()])
        .arg("--no-map-gw")
        // By default the gateway gets the machine's address, which hides the machine's servers.
        .args(["-a", "198.19.255.254", "-n", "30", "-g"])
        .arg(ROUTER.to_string())
        .stdout(Stdio::null())
        .stderr(errors.try_clone()?);
    if gateway.user.is_some() {
        command.arg(anchor.to_string()).stdin(Stdio::null());
    } else {
        // Only root can enter this namespace, and `pasta` can open it only by a path of its own.
        command
            .args([
                "--runas",
                "0",
                "--no-netns-quit",
                "--netns",
                "/proc/self/fd/0",
            ])
            .stdin(gateway.net.try_clone()?);
    }
    die_with_parent(&mut command, Signal::SIGKILL).start()
}

/// Starts a process whose PID identifies the gateway's namespaces until this process exits.
fn start_anchor(gateway: &NodeNamespaces) -> Result<Pid, TestbedError> {
    let (mut progress, progress_writer) = io::pipe().map_err(system("cannot create a pipe"))?;
    let own =
        ProcessHandle::open(Pid::this()).map_err(system("cannot open a pidfd for this process"))?;
    let anchor = fork_child(|| i32::from(run_anchor(&own, gateway, progress_writer).is_err()))?;
    progress
        .read_exact(&mut [0])
        .map_err(system("cannot enter the namespace of the lab's gateway"))?;
    Ok(anchor)
}

fn run_anchor(
    uplink: &ProcessHandle,
    gateway: &NodeNamespaces,
    mut progress_writer: io::PipeWriter,
) -> Result<(), TestbedError> {
    leave_starter().map_err(system("cannot detach from the parent process's output"))?;
    if let Some(user) = &gateway.user {
        enter_user(user)?;
    }
    enter_network(&gateway.net)?;
    // Must come last, as changing the user namespace resets the parent-death signal.
    die_with(uplink, Signal::SIGKILL).map_err(system("cannot set the parent-death signal"))?;
    progress_writer
        .write_all(b"i")
        .map_err(system("cannot report progress to the parent process"))?;
    loop {
        pause();
    }
}
