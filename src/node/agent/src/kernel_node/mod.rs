//! Implements [`NodeControl`] on the local kernel.

mod backend_selection;
mod error;
mod interface;
mod node_interfaces;
mod receiver_cuts;
mod rejected_traffic;
mod rejections;
mod rule_timer;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use nix::time::ClockId;

use self::error::NodeError;
pub(crate) use self::interface::exemptions::Exemptions;
use self::node_interfaces::NodeInterfaces;
pub(crate) use self::node_interfaces::links;
use self::receiver_cuts::ReceiverCuts;
use self::rejected_traffic::NodeSurroundings;
use self::rejections::Rejections;
pub(crate) use self::rule_timer::RuleTimer;
use self::rule_timer::Uptime;
use crate::difference::Difference;
use crate::host_protocol::{HostSettings, ROUTED_INTERFACES};
use crate::intent::NodeIntent;
use crate::lab_link::LabLink;
use crate::protocol::{
    ApplyOutcome, InterfaceInfo, NodeStatus, ReplayPhase, ReplayRequest, ReplayResumption,
    ReplayState, Request, Response, RowDiff,
};
use crate::replay::Replay;
use crate::request_failure::RequestFailure;
use crate::session::NodeControl;
use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;
use longhaul_network::intended::{Expiry, NodeRules};
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};
use longhaul_tc as tc;
use longhaul_tc::netlink::{Connection, link};

/// Lateness at which the status reports that a rule has not ended.
const OVERDUE: Duration = Duration::from_secs(10);

/// The longest wait for the end of a rule. The clock of a wait stands still during a suspend.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Returns the time on the clock that the ends of new rules refer to.
pub(crate) fn sender_time(settings: &HostSettings) -> Expiry {
    Expiry(
        Expiry::at(SystemTime::now())
            .0
            .saturating_add_signed(settings.clock_lead_ms.saturating_neg()),
    )
}

pub(crate) fn uptime() -> Uptime {
    // Every supported kernel has this clock.
    ClockId::CLOCK_BOOTTIME.now().map_or_default(Uptime::from)
}

/// A node whose impairments are applied through the local kernel.
pub(crate) struct KernelNode {
    kernel: Arc<Mutex<NodeInterfaces>>,
    replay: Replay,
    timer: RuleTimer,
    rejections: Rejections,
    cuts: ReceiverCuts,
    /// True if the status reports an interface that is down as a deviation from the desired state.
    /// False under the agent's daemon, which would try to repair it although only an administrator
    /// can.
    expects_link: bool,
}

/// Looks up the addresses of `interface`, which may stand for all interfaces of a container.
pub(crate) fn find_place(interface: String) -> Result<InterfaceInfo, NodeError> {
    let mut kernel = Connection::open()?;
    let links = links(&mut kernel, &interface)?;
    if links.is_empty() && interface != ROUTED_INTERFACES {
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

/// Returns the addresses of a lab's node that a program has removed from `interface`.
fn missing_addresses(interface: &str, link: &LabLink) -> Result<Vec<Difference>, NodeError> {
    let present = find_place(interface.to_owned())?.addresses;
    let missing = link
        .own_addresses
        .into_iter()
        .filter(|own| !present.contains(&own.addr()));
    Ok(missing
        .map(|address| Difference::MissingAddress {
            interface: interface.to_owned(),
            address,
        })
        .collect())
}

impl KernelNode {
    /// Creates the node for this interface. If `abilities` is `None`, the kernel is probed on first
    /// use.
    pub(crate) fn new(interface: String, abilities: Option<KernelCapabilities>) -> Self {
        Self {
            kernel: Arc::new(Mutex::new(NodeInterfaces::new(interface, abilities))),
            replay: Replay::default(),
            timer: RuleTimer::default(),
            rejections: Rejections::default(),
            cuts: ReceiverCuts::default(),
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

    pub(crate) fn with_settings(mut self, settings: HostSettings, timer: &RuleTimer) -> Self {
        self.timer.clone_from(timer);
        // The rules come with the intent.
        self.timer.rules = None;
        self.kernel().settings = settings;
        self
    }

    fn kernel(&self) -> MutexGuard<'_, NodeInterfaces> {
        // Ignore poisoning: partial changes after a panic are reported as differences, and the next
        // apply repairs them.
        lock(&self.kernel)
    }

    fn accept_timeline(&mut self, order: ReplayRequest) -> Result<Response, NodeError> {
        let response = self.kernel().accept(&order)?;
        self.adopt(self.timer_for(order.intent.node_rules()))?;
        self.replay.accept(order);
        Ok(response)
    }

    fn timer_for(&self, rules: &NodeRules) -> RuleTimer {
        self.timer.with_rules(
            Some(rules.clone()),
            sender_time(&self.kernel().settings),
            uptime(),
        )
    }

    /// Takes over new rules, and enforces those that need the firewall. Describes the packets that
    /// still cross a partition.
    fn adopt(&mut self, timer: RuleTimer) -> Result<Option<String>, NodeError> {
        let wanted = timer.rules.as_ref().map(NodeRules::rejections);
        self.timer = timer;

        let kernel = lock(&self.kernel);
        let cuts = self
            .cuts
            .switch(self.timer.rules.as_ref(), &kernel.settings.link_local);
        let leak = cuts.err().map(|error| {
            format!(
                "multicast, broadcast and link-local packets cross the partition, as cutting them \
                 needs Linux 5.12 with nftables: {error}"
            )
        });
        let surroundings = NodeSurroundings {
            link: kernel.link(),
            control: &kernel.settings.control,
        };
        self.rejections
            .switch(wanted.unwrap_or_default(), surroundings)?;
        Ok(leak)
    }

    /// Applies `intent`, and ends any replay.
    fn apply_fixed(
        &mut self,
        intent: NodeIntent,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, NodeError> {
        let phase = self.replay.progress().map(|progress| progress.phase);
        self.replay.stop();
        // A change of the rules leaves the last step as the base, and its command may still ask for
        // it.
        let keeps_base = phase == Some(ReplayPhase::Finished) && intent.rules().version() > 0;
        let applied = self.kernel().apply(intent, backend)?;
        if !keeps_base {
            self.replay.forget();
        }
        Ok(applied)
    }

    fn advance_timer(&mut self) -> Result<(), RequestFailure> {
        if self.timer.has_network_ended(uptime()) {
            return self.end_network().map(drop);
        }

        let phase = self.replay.state(u64::MAX).phase;
        let mut kernel = lock(&self.kernel);
        let (intent, backend) = kernel.applied().unwrap_or_default();
        let mut timer = self.timer.clone();
        if let Some(rules) = timer.advance(uptime(), intent.base()) {
            let intent = intent.with_remaining(rules.clone());
            match phase {
                ReplayPhase::Armed | ReplayPhase::Running => kernel.set_overlay(intent)?,
                _ => kernel.apply(intent, backend)?,
            };
        }
        drop(kernel);
        self.adopt(timer)?;
        Ok(())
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

    fn apply(
        &mut self,
        mut intent: NodeIntent,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, RequestFailure> {
        let phase = self.replay.progress().map(|progress| progress.phase);
        let is_replayed = std::mem::take(&mut intent.follows_timeline)
            && matches!(phase, Some(ReplayPhase::Running | ReplayPhase::Finished));
        let mut timer = self.timer_for(intent.node_rules());
        // A restarted worker gets the intent as it was first sent.
        if let Some(remaining) = timer.advance(uptime(), intent.base()) {
            intent = intent.with_remaining(remaining.clone());
        }

        let applied = if is_replayed {
            self.kernel().require_open_interfaces()?;
            self.kernel().set_overlay(intent)?
        } else {
            self.apply_fixed(intent, backend)?
        };
        let leak = self.adopt(timer)?;
        Ok(ApplyOutcome { leak, ..applied })
    }

    fn configure(&mut self, settings: HostSettings) {
        self.kernel().settings = settings;
    }

    fn end_network(&mut self) -> Result<Response, RequestFailure> {
        self.replay.forget();
        let mut remaining = self.timer.rules.clone().unwrap_or_default();
        remaining.list_mut().end_network();
        let last = self.timer_for(&remaining).last();
        let Some(left) = last.and_then(|last| last.checked_sub(uptime())) else {
            self.clear()?;
            return Ok(Response::HandedOver {
                wanted: None,
                seconds: None,
            });
        };
        let (_, backend) = self.kernel().applied().unwrap_or_default();
        let intent = NodeIntent::new(Row::default(), remaining);
        self.apply(intent.clone(), backend)?;
        Ok(Response::HandedOver {
            wanted: Some(Box::new(Request::Apply { intent, backend })),
            seconds: Some(left.as_secs() + 1),
        })
    }

    fn end_due_rules(&mut self) -> Option<Duration> {
        if self.timer.next()? <= uptime()
            && let Err(error) = self.advance_timer()
        {
            // `status` reports the rule as overdue until an attempt succeeds.
            tracing::warn!("cannot end a rule: {}", error.message);
            return Some(MAX_WAIT);
        }
        Some(self.timer.next()?.saturating_sub(uptime()).min(MAX_WAIT))
    }

    fn clear(&mut self) -> Result<usize, RequestFailure> {
        self.replay.forget();
        let rejections = self.rejections.len();
        self.adopt(RuleTimer::default())?;
        let mut kernel = self.kernel();
        Ok(kernel.drain() + kernel.clear(!self.expects_link)? + rejections)
    }

    fn shut_down(&mut self) -> Result<usize, RequestFailure> {
        // The receivers of a lab's packets end with it, so nothing waits for those.
        if self.expects_link {
            self.replay.forget();
            self.kernel().clear(false)?;
        }
        self.clear()
    }

    fn status(&mut self) -> Result<NodeStatus, RequestFailure> {
        let replay = self.replay.progress();
        let rejections = self.rejections.tallies();
        let mut kernel = self.kernel();
        let mut status = NodeStatus {
            replay,
            rejections,
            ..kernel.status()?
        };
        status.lateness = status.lateness + tc::line::lateness_of_ended_lines();
        if self
            .timer
            .next()
            .is_some_and(|next| next + OVERDUE < uptime())
        {
            status.differences.push(Difference::OverdueRule);
        }
        let interface = &kernel.name;
        if self.expects_link && !tc::is_up(interface).map_err(NodeError::Tc)? {
            status
                .differences
                .push(Difference::InterfaceDown(interface.clone()));
        } else if let Some(link) = kernel.link() {
            status
                .differences
                .extend(missing_addresses(interface, link)?);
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
        // A replay that never started leaves the earlier intent, with its rules.
        let (intent, _) = self.kernel().applied().unwrap_or_default();
        self.adopt(self.timer_for(intent.node_rules()))
            .or_log("cannot restore the rejections");
    }

    fn take_up(&mut self, taken: ReplayResumption) -> Result<ReplayState, RequestFailure> {
        self.replay.stop();
        self.kernel().take_up(&taken)?;
        self.adopt(self.timer_for(taken.order.intent.node_rules()))?;
        self.replay.take_up(Arc::clone(&self.kernel), taken)?;
        Ok(self.replay.state(0))
    }
}
