//! Manages the traffic control state of one network interface.

mod central;
mod differences;
pub(super) mod exemptions;
mod in_flight;
mod lab_hardware;
mod timeline;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use self::differences::{describe_diff, destinations};
use super::backend_selection::{BackendDecision, BackendSelector};
use super::error::NodeError;
use crate::central_line::DelayLineMode;
use crate::difference::Difference;
use crate::intent::NodeIntent;
use crate::lab_link::LabLink;
use crate::prober::MAY_BATCH;
use crate::protocol::{ApplyOutcome, BackendCounters, NodeStatus, ReplayRequest, RowDiff};
use longhaul_core::units::Span;
use longhaul_shaping::{
    Backend, BackendChoice, BackendChoiceError, KernelCapabilities, KernelState, Row, desired,
};
use longhaul_tc::netlink::{Connection, link};
use longhaul_tc::{self as tc, KernelTc, PreparedChange, TcError, TrafficControl};

struct AppliedImpairments {
    intent: Arc<NodeIntent>,
    mode: InstallMode,
}

/// How rows are installed.
#[derive(Clone)]
struct InstallMode {
    decision: BackendDecision,
    /// True for the steps of a timeline.
    is_replayed: bool,
}

pub(super) type OpenTcFn = fn(&str) -> Result<KernelTc, TcError>;

/// An interface and the impairments that it should have.
///
/// `applied` is set only after a change has succeeded. It holds the intent as requested, without a
/// lab's extensions, and `status` compares the kernel with it. A replay fixes `replay_mode` for all
/// steps in `accept` or `take_up`, and then calls `prepare` and `switch` for each.
pub(super) struct ShapedInterface {
    pub(super) name: String,
    /// The network link shared by all lab nodes, or `None` outside a lab.
    pub(super) link: Option<LabLink>,
    pub(super) exemptions: exemptions::Exemptions,
    open: OpenTcFn,
    /// Opened on first use.
    tc: Option<KernelTc>,
    capabilities: Option<KernelCapabilities>,
    applied: Option<AppliedImpairments>,
    /// Kernel objects prepared for a replay whose first step is not due yet.
    prepared_device: KernelState,
    replay_mode: Option<InstallMode>,
    /// True if netem's drop counters include intended losses of any row since the last clear.
    drops_unknown: bool,
    /// The step that the next `switch` applies.
    prepared: Option<(Arc<NodeIntent>, PreparedChange)>,
}

impl ShapedInterface {
    /// Creates the interface. If `capabilities` is `None`, the kernel is probed on first use.
    pub(super) fn new(
        name: String,
        open: OpenTcFn,
        capabilities: Option<KernelCapabilities>,
    ) -> Self {
        Self {
            name,
            link: None,
            exemptions: exemptions::Exemptions::default(),
            open,
            tc: None,
            capabilities,
            applied: None,
            prepared_device: KernelState::default(),
            replay_mode: None,
            drops_unknown: false,
            prepared: None,
        }
    }

    /// Returns `true` if no impairments are applied or prepared for a replay.
    pub(super) fn is_unused(&self) -> bool {
        self.applied.is_none() && self.prepared_device.is_empty()
    }

    /// Returns the current intent, and the choice of backend that it was applied with.
    pub(super) fn applied(&self) -> Option<(Arc<NodeIntent>, BackendChoice)> {
        let AppliedImpairments { intent, mode } = self.applied.as_ref()?;
        let choice = match mode.decision.backend {
            _ if mode.decision.is_automatic => BackendChoice::Auto,
            Backend::Netem => BackendChoice::Netem,
            Backend::Userspace => BackendChoice::Userspace,
        };
        Some((Arc::clone(intent), choice))
    }

    pub(super) fn abilities(&mut self) -> KernelCapabilities {
        self.capabilities
            .get_or_insert_with(tc::abilities::probe)
            .clone()
    }

    fn set_applied(&mut self, intent: Arc<NodeIntent>, mode: InstallMode) {
        let row = intent.row();
        if row.has_common_queue() {
            MAY_BATCH.store(false, Ordering::Relaxed);
        }
        if mode.decision.backend == Backend::Netem {
            self.drops_unknown |= row
                .paths
                .iter()
                .any(|path| path.impairment.collapsed().expected_loss() > 0.0);
        } else {
            self.drops_unknown &= mode.decision.is_automatic;
        }
        self.applied = Some(AppliedImpairments { intent, mode });
    }

    /// Returns the impairments to install in the kernel. In a lab, `row` is extended to cover all
    /// addresses.
    fn extend(&self, row: &Row, mode: &InstallMode) -> Row {
        let mut row = self.link.as_ref().map_or_else(
            || self.exemptions.apply(row.clone()),
            |link| link.extend(row),
        );
        row.local.keeps_device = true;
        let is_kept = self.link.as_ref().is_some_and(|link| link.keeps_line);
        row.local.keeps_line =
            mode.is_replayed || (is_kept && mode.decision.backend == Backend::Userspace);
        row
    }

    /// Chooses a backend with `choose`. `auto` keeps netem if the line cannot serve the interface.
    fn choose(
        &mut self,
        choice: BackendChoice,
        choose: impl Fn(&BackendSelector<'_>) -> Result<BackendDecision, BackendChoiceError>,
    ) -> Result<BackendDecision, NodeError> {
        let abilities = self.abilities();
        let is_central = self
            .central()
            .is_some_and(|central| central.choice == DelayLineMode::Central);
        let mut chooser = BackendSelector {
            choice: match choice {
                BackendChoice::Auto if is_central => BackendChoice::Userspace,
                other => other,
            },
            abilities: &abilities,
            current: self
                .applied
                .as_ref()
                .map(|last| (last.intent.row(), &last.mode.decision)),
        };
        let mut decision = choose(&chooser)?;
        if decision.is_automatic
            && decision.backend == Backend::Userspace
            && abilities.lacks(Backend::Netem).is_empty()
            && tc::examine_for_line(&self.name).is_err()
        {
            chooser.choice = BackendChoice::Netem;
            tracing::debug!("the user-space line cannot serve {}", self.name);
            decision = choose(&chooser)?;
        }
        tracing::debug!(
            "backend {} on {}: {}",
            decision.backend,
            self.name,
            decision.reason
        );
        Ok(decision)
    }

    fn mode_for_row(&mut self, row: &Row, choice: BackendChoice) -> Result<InstallMode, NodeError> {
        Ok(InstallMode {
            decision: self.choose(choice, |chooser| chooser.for_row(row))?,
            is_replayed: false,
        })
    }

    fn mode_for_timeline(&mut self, order: &ReplayRequest) -> Result<InstallMode, NodeError> {
        Ok(InstallMode {
            decision: self.choose(order.backend, |chooser| chooser.for_timeline(order))?,
            is_replayed: true,
        })
    }

    fn replay_mode(&self) -> Result<InstallMode, NodeError> {
        self.replay_mode.clone().ok_or(NodeError::NotPrepared)
    }

    fn tc(&mut self) -> Result<&mut KernelTc, NodeError> {
        if let Some(tc) = self.tc.take() {
            return Ok(self.tc.insert(tc));
        }
        let mut tc = (self.open)(&self.name)?;
        if let Some(link) = &self.link {
            tc.set_neighbours(link.neighbours.clone());
        }
        Ok(self.tc.insert(tc))
    }

    /// Removes the devices left behind by a deleted interface. Returns `false` if the interface
    /// still exists or something could not be removed.
    pub(super) fn sweep_without_interface(&mut self) -> bool {
        let found = Connection::open().and_then(|mut kernel| link::find(&mut kernel, &self.name));
        if !matches!(found, Ok(None)) {
            return false;
        }
        self.tc = None;
        tc::remove_all(Some(&self.name), false).is_ok_and(|removal| removal.stuck.is_empty())
    }

    /// Before the first apply, fails if the interface has state that longhaul does not understand.
    fn preflight(&mut self) -> Result<(), NodeError> {
        if self.applied.is_none() {
            self.tc()?.examine()?;
        }
        Ok(())
    }

    /// Before the first apply, fails if `backend` cannot serve the interface.
    fn check_backend(&self, backend: Backend) -> Result<(), NodeError> {
        if self.applied.is_none() && backend == Backend::Userspace {
            tc::examine_for_line(&self.name)?;
        }
        Ok(())
    }

    /// Returns the kernel state that the last applied impairments require, given the `current`
    /// kernel state.
    fn wanted(&mut self, current: &KernelState) -> Result<KernelState, NodeError> {
        let abilities = self.abilities();
        match &self.applied {
            Some(last) => {
                let row = self.extend(last.intent.row(), &last.mode);
                Ok(desired(
                    &row,
                    last.mode.decision.backend,
                    &abilities,
                    current,
                )?)
            }
            None => Ok(self.prepared_device.clone()),
        }
    }

    pub(super) fn status(&mut self) -> Result<NodeStatus, NodeError> {
        let current = self.tc()?.current()?;
        let wanted = self.wanted(&current)?;
        let operations = describe_diff(&current, &wanted);
        let mut status = NodeStatus {
            differences: operations
                .into_iter()
                .map(Difference::KernelObject)
                .collect(),
            ..NodeStatus::default()
        };
        if let Some(last) = &self.applied {
            status.backend = Some(last.mode.decision.backend);
            status.is_backend_automatic = last.mode.decision.is_automatic;
            if let Some(link) = &self.link {
                status
                    .differences
                    .extend(lab_hardware::unknown_hardware(&self.name, link)?);
            }
            status.intent = NodeIntent::clone(&last.intent);
            let traffic = self.tc()?.traffic()?;
            let drops_unknown = self.drops_unknown && traffic.may_include_loss;
            status.lateness = traffic.lateness;
            status.traffic = Some(BackendCounters {
                packets: traffic.packets,
                impaired: traffic.impaired,
                impaired_incoming: traffic.impaired_incoming,
                held: traffic.held,
                dropped: if drops_unknown { 0 } else { traffic.dropped },
                drops_unknown,
                late: traffic.late,
                queue_drops: traffic.queue_drops,
                early_drops: traffic.early_drops,
                ecn_marks: traffic.ecn_marks,
                uplink_wait_ns: traffic.uplink_wait.map(Span::as_nanos),
                downlink_wait_ns: traffic.downlink_wait.map(Span::as_nanos),
                held_wait_ns: traffic.held_wait.map(Span::as_nanos),
                cut_wait_ns: traffic.cut_wait.map(Span::as_nanos),
            });
        }
        Ok(status)
    }

    pub(super) fn apply(
        &mut self,
        intent: &Arc<NodeIntent>,
        backend: BackendChoice,
    ) -> Result<ApplyOutcome, NodeError> {
        let row = intent.row();
        self.preflight()?;
        let mode = self.mode_for_row(row, backend)?;
        let BackendDecision {
            backend,
            reason,
            has_caveats,
            ..
        } = mode.decision.clone();

        self.hand_over(row, &mode)?;
        let operations = self.drain_before(row, &mode) + self.install(intent, mode)?;
        Ok(ApplyOutcome {
            backend,
            reason,
            has_caveats,
            operations,
            leak: None,
        })
    }

    /// Brings the kernel to `intent`, and returns the number of writes.
    fn install(&mut self, intent: &Arc<NodeIntent>, mode: InstallMode) -> Result<usize, NodeError> {
        let row = intent.row();
        let abilities = self.abilities();
        let extended = self.extend(row, &mode);
        let outcome = self.with_links(row, &mode, |tc| {
            tc::impair(tc, &extended, mode.decision.backend, &abilities)
        })?;
        self.set_applied(Arc::clone(intent), mode);
        Ok(outcome.operations)
    }

    pub(super) fn compare(
        &mut self,
        row: &Row,
        backend: BackendChoice,
    ) -> Result<RowDiff, NodeError> {
        self.preflight()?;
        let abilities = self.abilities();
        let mode = self.mode_for_row(row, backend)?;
        let BackendDecision {
            backend, reason, ..
        } = mode.decision.clone();
        self.check_backend(backend)?;
        let current = self.tc()?.current()?;
        let target = desired(&self.extend(row, &mode), backend, &abilities, &current)?;
        let wanted = self.wanted(&current)?;
        let before = self.applied.as_ref().map(|last| last.intent.row().clone());
        let destinations = destinations(before.as_ref().unwrap_or(&Row::default()), row);
        Ok(RowDiff {
            backend,
            reason,
            operations: describe_diff(&current, &target),
            destinations,
            applied: before,
            differences: describe_diff(&current, &wanted),
        })
    }

    pub(super) fn clear(&mut self) -> Result<usize, NodeError> {
        self.applied = None;
        self.drops_unknown = false;
        self.prepared_device = KernelState::default();
        Ok(tc::clear(self.tc()?)?.operations)
    }
}
