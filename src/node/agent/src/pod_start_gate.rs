//! Holds back the start of pods that must not run without their delays.
//!
//! The pod's first container waits for an abstract socket in the pod's network namespace, which the
//! node's agent opens once all delays to and from the pod are in place. This needs no privileges
//! and no files.

use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};

use super::pod_namespaces;

/// Abstract name of the socket.
const NAME: &str = "longhaul/delayed";
/// Interval between connection attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between progress messages.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which a waiting container fails, so that the pod's status shows the problem.
const TIMEOUT: Duration = Duration::from_mins(5);
const REMEDY: &str = "apply them with `longhaul apply --kube --pods … --for …`, or run `kubectl \
                      describe poddelays` to see what is missing";

/// Lets the pod with this address start, by listening on the socket that it waits for until the
/// listener is dropped. The calling thread's network namespace is unchanged.
pub fn open(address: IpAddr) -> anyhow::Result<UnixListener> {
    let opened = std::thread::spawn(move || {
        pod_namespaces::enter(address)?;
        let name = SocketAddr::from_abstract_name(NAME)?;
        UnixListener::bind_addr(&name)
            .context("cannot notify the waiting pod that its network delays are in place")
    });
    opened
        .join()
        .map_err(|_| anyhow!("the thread that notifies the waiting pod panicked"))?
}

/// Waits until the agent signals that this network namespace has its delays, passing progress
/// messages to `report`.
pub fn wait(report: impl Fn(&str)) -> anyhow::Result<()> {
    wait_for(NAME, TIMEOUT, report)
}

fn wait_for(name: &str, timeout: Duration, report: impl Fn(&str)) -> anyhow::Result<()> {
    let name = SocketAddr::from_abstract_name(name)?;
    let start = Instant::now();
    let mut last = start;
    report("waiting for this pod's delays to be applied");
    while UnixStream::connect_addr(&name).is_err() {
        ensure!(
            start.elapsed() < timeout,
            "this pod got no delays within {} s; {REMEDY}",
            timeout.as_secs()
        );
        if last.elapsed() >= MESSAGE_INTERVAL {
            last = Instant::now();
            report(&format!("this pod has no delays yet; {REMEDY}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    report("delayed");
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn waiting_fails_unless_the_gate_opens_in_time() {
        let name = format!("longhaul-test/{}", std::process::id());
        let error = wait_for(&name, POLL_INTERVAL, |_| ()).unwrap_err();
        assert!(error.to_string().contains("got no delays"), "{error}");

        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let _gate = UnixListener::bind_addr(&address).unwrap();
        wait_for(&name, POLL_INTERVAL, |_| ()).unwrap();
    }
}
