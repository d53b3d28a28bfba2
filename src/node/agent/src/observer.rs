//! The session of an agent without privileges, which measures round trips with ping sockets.
//!
//! It has no keeper and locks no interface, so it never keeps a privileged agent from starting.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

use crate::difference::Difference;
use crate::intent::NodeIntent;
use crate::interface_lock::{HeldLock, SocketPeer};
use crate::kernel_node::find_place;
use crate::prober::interrupt;
use crate::protocol::{
    ApplyOutcome, InterfaceInfo, NodeStatus, ReplayRequest, ReplayResumption, ReplayState,
    Response, RowDiff,
};
use crate::replay::{Replay, now_ns};
use crate::request_failure::RequestFailure;
use crate::session::{MeasurementRunner, NodeControl, serve};
use crate::{interface_lock, privilege};
use longhaul_core::log::OrLog;
use longhaul_measure::{IcmpProber, ProbeReport, ProbeRequest, Prober, StopSignal};
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};
use longhaul_tc::netlink::{Connection, link};

/// A node that can be measured, but not changed.
pub(crate) struct Observer {
    interface: String,
    lease: Duration,
    /// Names the privileges that a change needs.
    refusal: String,
}

impl Observer {
    /// Returns an observer if this process may open ping sockets, but cannot start a keeper.
    pub(crate) fn if_unprivileged(interface: &str, lease: Duration) -> Option<Self> {
        let refusal = privilege::check().err()?.to_string();
        has_ping_sockets().then(|| Self {
            interface: interface.to_owned(),
            lease,
            refusal,
        })
    }

    /// Answers the requests from `input` on standard output.
    pub(crate) fn run(mut self, input: OwnedFd) -> io::Result<()> {
        let input = LeasedInput {
            file: input.into(),
            lease: self.lease,
        };
        let stop = StopSignal::new()?;
        let prober = PingProber(stop.clone());
        serve(
            BufReader::new(input),
            io::stdout(),
            &mut self,
            prober,
            move |why| interrupt(&stop, why),
        )
    }

    fn refuse<T>(&self) -> Result<T, RequestFailure> {
        Err(self.refusal.clone().into())
    }
}

impl NodeControl for Observer {
    fn missing_privileges(&self) -> Option<&str> {
        Some(&self.refusal)
    }

    fn abilities(&mut self) -> KernelCapabilities {
        KernelCapabilities::none("the agent has no privileges", "run it as root")
    }

    fn place(&mut self) -> Result<InterfaceInfo, RequestFailure> {
        Ok(find_place(self.interface.clone())?)
    }

    fn status(&mut self) -> Result<NodeStatus, RequestFailure> {
        let locks = interface_lock::all()
            .map_err(|error| format!("cannot look for other agents: {error}"))?;
        let mut status = NodeStatus::default();
        if !locks.is_empty() || has_device() {
            status.differences.push(Difference::HiddenKeeper);
        }
        Ok(status)
    }

    fn apply(&mut self, _: NodeIntent, _: BackendChoice) -> Result<ApplyOutcome, RequestFailure> {
        self.refuse()
    }

    fn clear(&mut self) -> Result<usize, RequestFailure> {
        self.refuse()
    }

    fn compare(&mut self, _: &Row, _: BackendChoice) -> Result<RowDiff, RequestFailure> {
        self.refuse()
    }

    fn replay(&mut self, _: ReplayRequest) -> Result<Response, RequestFailure> {
        self.refuse()
    }

    fn begin_replay(&mut self, _: u64) -> Result<(), RequestFailure> {
        self.refuse()
    }

    fn switches(&mut self, from: u64) -> ReplayState {
        Replay::default().state(from)
    }

    fn stop_replay(&mut self) {}

    fn take_up(&mut self, _: ReplayResumption) -> Result<ReplayState, RequestFailure> {
        self.refuse()
    }
}

struct PingProber(StopSignal);

/// Time after a measurement for which the kernel counts as answering: a day.
const ANSWERING_NS: u64 = 24 * 3_600 * 1_000_000_000;

impl MeasurementRunner for PingProber {
    fn probe(&mut self, request: &ProbeRequest) -> Result<ProbeReport, RequestFailure> {
        let mut report = IcmpProber::round_trips_only(self.0.clone())
            .run(request)
            .map_err(|error| RequestFailure::from(&error))?;
        // The kernel goes on answering, so a peer's later probe that got no reply is still lost.
        report.heard_until_ns = Some(now_ns() + ANSWERING_NS);
        Ok(report)
    }

    fn resume(&mut self) {
        self.0.take_back();
    }
}

/// Input that ends after a silence, as sshd may take hours to notice a lost connection.
struct LeasedInput {
    file: File,
    lease: Duration,
}

impl Read for LeasedInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timeout = PollTimeout::try_from(self.lease).unwrap_or(PollTimeout::MAX);
        if poll(
            &mut [PollFd::new(self.file.as_fd(), PollFlags::POLLIN)],
            timeout,
        )? == 0
        {
            return Ok(0);
        }
        self.file.read(buffer)
    }
}

fn has_ping_sockets() -> bool {
    socket(
        AddressFamily::Inet,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::Icmp,
    )
    .is_ok()
}

/// Returns the answer of `longhaul-agent rights`, from which a login decides whether to use sudo.
pub(crate) fn rights() -> io::Result<&'static str> {
    let locks = interface_lock::all()?;
    Ok(if privilege::check().is_ok() && locks.iter().all(is_own) {
        "change"
    } else if has_ping_sockets() && locks.is_empty() && !has_device() {
        "measure"
    } else {
        "none"
    })
}

fn is_own(lock: &HeldLock) -> bool {
    let stream = interface_lock::connect(&lock.interface).ok().flatten();
    let peer = stream.and_then(|stream| SocketPeer::from_stream(&stream).ok());
    peer.is_none_or(|peer| peer.uid == nix::unistd::Uid::effective())
}

/// Returns `true` if one of longhaul's devices exists, as it does after its keeper was killed.
fn has_device() -> bool {
    let links = Connection::open().and_then(|mut kernel| link::list(&mut kernel));
    links
        .or_log("cannot list the interfaces")
        .into_iter()
        .flatten()
        .any(|link| {
            link.alias
                .is_some_and(|alias| alias.starts_with("longhaul:"))
        })
}
