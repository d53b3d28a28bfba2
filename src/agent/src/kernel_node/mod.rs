//! Implements [`NodeControl`] on the local kernel.

mod backend_selection;
mod error;
mod interface;
mod node_interfaces;

use std::sync::{Arc, Mutex, MutexGuard};

use self::error::NodeError;
use self::node_interfaces::NodeInterfaces;
pub(crate) use self::node_interfaces::links;
use crate::lab_link::LabLink;
use crate::protocol::{
    ApplyOutcome, InterfaceInfo, NodeStatus, ReplayPhase, ReplayRequest, ReplayResumption,
    ReplayState, Response, RowDiff,
};
use crate::replay::{Replay, lock};
use crate::request_failure::RequestFailure;
use crate::session::NodeControl;
use longhaul_network::intended::ReplayRules;
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};
use longhaul_tc as tc;
use longhaul_tc::netlink::{Connection, link};

/// A node whose impairments are applied through the local kernel.
pub(crate) struct KernelNode {
    kernel: Arc<Mutex<NodeInterfaces>>,
    replay: Replay,
    /// True if the status reports an interface that is down as a deviation from the desired state.
    /// False under the agent's daemon, which would try to repair it although only an administrator
    /// can.
    expects_link: bool,
}

/// Looks up the addresses of `interface`, which may stand for all interfaces of a container.
fn find_place(interface: String) -> Result<InterfaceInfo, NodeError> {
    let mut kernel = Connection::open()?;
    let links = links(&mut kernel, &interface)?;
    if links.is_empty() {
        return Err(NodeError::NoSuchInterface(interface));
    }
    let mut addresses = Vec::new();
    for link in &links {
        addresses.extend(link::addresses(&mut kernel, link)?);
    }
    Ok(InterfaceInfo {
        interface,
        addresses,
    })
}

impl KernelNode {
    /// Creates the node for this interface. If `abilities` is `None`, the kernel is probed on first
    /// use.
    pub(crate) fn new(interface: String, abilities: Option<KernelCapabilities>) -> Self {
        Self {
            kernel: Arc::new(Mutex::new(NodeInterfaces::new(interface, abilities))),
            replay: Replay::default(),
            expects_link: false,
        }
    }

    /// Makes this a lab node, whose interface is expected to stay up.
    pub(crate) fn in_lab(self, link: Option<LabLink>) -> Self {
        self.kernel().set_link(link);
        Self {
            expects_link: true,
            ..self
        }
    }

    fn kernel(&self) -> MutexGuard<'_, NodeInterfaces> {
        // Ignore poisoning: partial changes after a panic are reported as differences, and the next
        // apply repairs them.
        lock(&self.kernel)
    }

    fn accept_timeline(&mut self, order: ReplayRequest) -> Result<Response, NodeError> {
        let response = self.kernel().accept(&order)?;
        self.replay.accept(order);
        Ok(response)
    }
}

impl NodeControl for KernelNode {
    fn abilities(&mut self) -> KernelCapabilities {
        self.kernel().abilities()
    }

    fn place(&mut self) -> Result<InterfaceInfo, RequestFailure> {
        let interface = self.kernel().name.clone();
        Ok(find_place(interface)?)
    }

    fn apply(&mut self, row: &Row, backend: BackendChoice) -> Result<ApplyOutcome, RequestFailure> {
        let phase = self.replay.progress().map(|progress| progress.phase);
        if let Some(rules) = ReplayRules::read(row).map_err(NodeError::Rules)? {
            return match phase {
                Some(ReplayPhase::Running | ReplayPhase::Finished) => {
                    Ok(self.kernel().set_overlay(row, rules)?)
                }
                _ => self.apply(&rules.on(row), backend),
            };
        }
        self.replay.stop();
        let applied = self.kernel().apply(row, backend);
        // A change of the rules leaves the last step as the base, and its command may still ask for
        // it.
        let keeps_base = phase == Some(ReplayPhase::Finished)
            && row.rules.as_ref().is_some_and(|rules| rules.version > 0);
        if applied.is_ok() && !keeps_base {
            self.replay.forget();
        }
        Ok(applied?)
    }

    fn clear(&mut self) -> Result<usize, RequestFailure> {
        self.replay.forget();
        let operations = self.kernel().clear(!self.expects_link)?;
        Ok(operations)
    }

    fn status(&mut self) -> Result<NodeStatus, RequestFailure> {
        let replay = self.replay.progress();
        let mut kernel = self.kernel();
        let mut status = NodeStatus {
            replay,
            ..kernel.status()?
        };
        let interface = &kernel.name;
        if self.expects_link && !tc::is_up(interface).map_err(NodeError::Tc)? {
            status.differences.push(format!(
                "{interface} is down; bring it up with: ip link set {interface} up"
            ));
        }
        Ok(status)
    }

    fn compare(&mut self, row: &Row, backend: BackendChoice) -> Result<RowDiff, RequestFailure> {
        Ok(self.kernel().compare(row, backend)?)
    }

    fn replay(&mut self, order: ReplayRequest) -> Result<Response, RequestFailure> {
        self.replay.stop();
        Ok(self.accept_timeline(order)?)
    }

    fn begin_replay(&mut self, start_realtime_ns: u64) -> Result<(), RequestFailure> {
        self.replay
            .begin(Arc::clone(&self.kernel), start_realtime_ns)
    }

    fn switches(&mut self, from: u64) -> ReplayState {
        self.replay.state(from)
    }

    fn stop_replay(&mut self) {
        self.replay.stop();
        self.kernel().end_replay();
    }

    fn take_up(&mut self, taken: ReplayResumption) -> Result<ReplayState, RequestFailure> {
        self.replay.stop();
        self.kernel().take_up(&taken)?;
        self.replay.take_up(Arc::clone(&self.kernel), taken)?;
        Ok(self.replay.state(0))
    }
}
