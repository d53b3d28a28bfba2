//! Manages the traffic control state of one network interface.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::error::NodeError;
use crate::lab_link::LabLink;
use crate::protocol::{
    Applied, Compared, Destinations, NodeStatus, ReplayOrder, Request, TakeUp, Traffic,
};
use crate::replay::now_ns;
use longhaul_core::units::{Rate, Span};
use longhaul_shaping::timeline::Repeat;
use longhaul_shaping::{
    Abilities, Backend, BackendChoice, Impairment, Row, Selector, State, choose_for, desired, diff,
};
use longhaul_tc::netlink::{Connection, link};
use longhaul_tc::{self as tc, KernelTc, Prepared, TcError, TrafficControl};

struct AppliedRow {
    row: Row,
    backend: Backend,
}

pub(super) type Open = fn(&str) -> Result<KernelTc, TcError>;

pub(super) struct Interface {
    pub(super) name: String,
    /// The network link shared by all lab nodes, or `None` outside a lab.
    pub(super) link: Option<LabLink>,
    open: Open,
    tc: Option<KernelTc>,
    abilities: Option<Abilities>,
    applied: Option<AppliedRow>,
    /// Kernel objects prepared for a replay whose first step is not due yet.
    device: State,
    replayed_by: Backend,
    prepared: Option<(Row, Prepared)>,
}

/// Counts the destinations whose impairments are added, changed or removed between `before` and
/// `after`.
fn destinations(before: &Row, after: &Row) -> Destinations {
    let before = by_selector(before);
    let after = by_selector(after);
    let common = after
        .iter()
        .filter_map(|(selector, impairment)| Some((before.get(selector)?, impairment)));
    let kept = common.clone().count();
    Destinations {
        added: after.len() - kept,
        changed: common.filter(|(before, after)| before != after).count(),
        removed: before.len() - kept,
    }
}

fn by_selector(row: &Row) -> BTreeMap<Selector, Impairment> {
    let mut impairments = BTreeMap::new();
    for path in &row.paths {
        impairments.extend(
            path.selectors
                .iter()
                .map(|selector| (*selector, path.impairment.clone())),
        );
    }
    impairments
}

/// Chooses one back-end that supports every step of a timeline, and returns it with the reason for
/// the choice. The reason comes from the first step that needs a different choice than an
/// unimpaired node would.
fn choose_for_all(
    order: &ReplayOrder,
    abilities: &Abilities,
) -> Result<(Backend, String), NodeError> {
    let mut row = Row::default();
    let plain = choose_for(order.backend, abilities, &row)?;
    let is_free =
        order.backend == BackendChoice::Auto && abilities.lacks(Backend::Userspace).is_empty();
    if plain.0 == Backend::Netem && is_free && changes_a_rate(order) {
        let reason = "rates change, and netem would keep the old one for waiting packets";
        return Ok((Backend::Userspace, reason.to_owned()));
    }
    let mut chosen = plain.clone();
    for step in &order.steps {
        row = step.change.on(&row);
        let for_step = choose_for(order.backend, abilities, &row)?;
        if for_step.0 != plain.0 {
            return Ok(for_step);
        }
        if chosen == plain {
            chosen = for_step;
        }
    }
    Ok(chosen)
}

/// Returns `true` if a timeline changes or removes the rate of any path.
fn changes_a_rate(order: &ReplayOrder) -> bool {
    let mut row = Row::default();
    let mut rates = BTreeMap::new();
    let passes = 1 + usize::from(order.pace.repeat != Repeat::Times(1));
    let steps = (0..passes).flat_map(|_| order.steps.iter().enumerate());
    for (_, step) in steps.filter(|(index, step)| *index == 0 || !step.change.is_empty()) {
        row = step.change.on(&row);
        let with_rate = row
            .paths
            .iter()
            .filter_map(|path| Some((&path.selectors, path.impairment.rate?)));
        let current: BTreeMap<Selector, Rate> = with_rate
            .flat_map(|(selectors, rate)| selectors.iter().map(move |selector| (*selector, rate)))
            .collect();
        if rates
            .iter()
            .any(|(selector, rate)| current.get(selector) != Some(rate))
        {
            return true;
        }
        rates = current;
    }
    false
}

/// Describes the operations that turn `current` into `wanted`.
fn describe_diff(current: &State, wanted: &State) -> Vec<String> {
    diff(current, wanted)
        .iter()
        .map(ToString::to_string)
        .collect()
}

impl Interface {
    /// Creates the interface. If `abilities` is `None`, the kernel is probed on first use.
    pub(super) fn new(name: String, open: Open, abilities: Option<Abilities>) -> Self {
        Self {
            name,
            link: None,
            open,
            tc: None,
            abilities,
            applied: None,
            device: State::default(),
            replayed_by: Backend::Netem,
            prepared: None,
        }
    }

    /// Returns `true` if no impairments are applied or prepared for a replay.
    pub(super) fn is_unused(&self) -> bool {
        self.applied.is_none() && self.device.is_empty()
    }

    pub(super) fn abilities(&mut self) -> Abilities {
        self.abilities
            .get_or_insert_with(tc::abilities::probe)
            .clone()
    }

    /// Returns `true` if the drop counter includes intended losses, as netem's does. Such a counter
    /// cannot reveal emulation errors.
    fn counts_intended_loss(&self) -> bool {
        let Some(AppliedRow { row, backend }) = &self.applied else {
            return false;
        };
        let mut paths = row.paths.iter();
        *backend == Backend::Netem && paths.any(|path| path.impairment.expected_loss() > 0.0)
    }

    /// Returns the impairments to install in the kernel. In a lab, `row` is extended to cover all
    /// addresses.
    fn extend<'a>(&self, row: &'a Row) -> Cow<'a, Row> {
        self.link
            .as_ref()
            .map_or(Cow::Borrowed(row), |link| Cow::Owned(link.extend(row)))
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
    fn wanted(&mut self, current: &State) -> Result<State, NodeError> {
        let abilities = self.abilities();
        match &self.applied {
            Some(last) => {
                let row = self.extend(&last.row);
                Ok(desired(&row, last.backend, &abilities, current)?)
            }
            None => Ok(self.device.clone()),
        }
    }

    pub(super) fn status(&mut self) -> Result<NodeStatus, NodeError> {
        let current = self.tc()?.current()?;
        let wanted = self.wanted(&current)?;
        let mut status = NodeStatus {
            differences: describe_diff(&current, &wanted),
            ..NodeStatus::default()
        };
        if let Some(last) = &self.applied {
            status.backend = Some(last.backend);
            status.row = last.row.clone();
            let drops_unknown = self.counts_intended_loss();
            let traffic = self.tc()?.traffic()?;
            status.traffic = Some(Traffic {
                packets: traffic.packets,
                dropped: if drops_unknown { 0 } else { traffic.dropped },
                drops_unknown,
                late: traffic.late,
                queue_drops: traffic.queue_drops,
                early_drops: traffic.early_drops,
                ecn_marks: traffic.ecn_marks,
                uplink_wait_ns: traffic.uplink_wait.map(Span::as_nanos),
                downlink_wait_ns: traffic.downlink_wait.map(Span::as_nanos),
            });
        }
        Ok(status)
    }

    pub(super) fn apply(
        &mut self,
        row: &Row,
        backend: BackendChoice,
    ) -> Result<Applied, NodeError> {
        self.preflight()?;
        let abilities = self.abilities();
        let (backend, reason) = choose_for(backend, &abilities, row)?;
        let extended = self.extend(row);
        let applied = tc::impair(self.tc()?, &extended, backend, &abilities)?;
        self.applied = Some(AppliedRow {
            row: row.clone(),
            backend,
        });
        Ok(Applied {
            backend,
            reason,
            operations: applied.operations,
        })
    }

    pub(super) fn compare(
        &mut self,
        row: &Row,
        backend: BackendChoice,
    ) -> Result<Compared, NodeError> {
        let abilities = self.abilities();
        let (backend, reason) = choose_for(backend, &abilities, row)?;
        self.check_backend(backend)?;
        let current = self.tc()?.current()?;
        let target = desired(&self.extend(row), backend, &abilities, &current)?;
        let wanted = self.wanted(&current)?;
        let before = self.applied.as_ref().map(|last| last.row.clone());
        let destinations = destinations(before.as_ref().unwrap_or(&Row::default()), row);
        Ok(Compared {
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
        self.device = State::default();
        Ok(tc::clear(self.tc()?)?.operations)
    }

    /// Validates a timeline and prepares its first step. Returns the chosen back-end, the reason
    /// for choosing it, and the number of kernel writes per step in the first pass through the
    /// timeline.
    pub(super) fn accept(
        &mut self,
        order: &ReplayOrder,
    ) -> Result<(Backend, String, Vec<usize>), NodeError> {
        let checked = self.dry_run(order)?;
        self.replayed_by = checked.0;
        self.prepare_device(order)?;
        Ok(checked)
    }

    /// Prepares to resume a timeline that another agent started.
    pub(super) fn take_up(&mut self, taken: &TakeUp) -> Result<(), NodeError> {
        self.preflight()?;
        let abilities = self.abilities();
        self.replayed_by = choose_for_all(&taken.order, &abilities)?.0;
        if taken.order.latest(taken.start_realtime_ns, now_ns()) > 0 {
            return Ok(());
        }
        match &taken.before {
            Some(Request::Apply { row, backend }) => self.apply(row, *backend).map(drop),
            _ => self.prepare_device(&taken.order),
        }
    }

    /// Removes the network device that was created for a replay that never started. Any leftovers
    /// are reported in the status.
    pub(super) fn end_replay(&mut self) {
        if self.applied.is_none() {
            let _ = self.clear();
        }
    }

    /// Creates longhaul's network device before a replay starts, so that all nodes can apply the
    /// first step almost simultaneously.
    fn prepare_device(&mut self, order: &ReplayOrder) -> Result<(), NodeError> {
        let abilities = self.abilities();
        let backend = self.replayed_by;
        if let Some(first) = order.steps.first().filter(|_| self.applied.is_none()) {
            let row = first.change.on(&Row::default());
            let row = self.extend(&row);
            self.device = tc::prepare_device(self.tc()?, &row, backend, &abilities)?;
        }
        Ok(())
    }

    /// Simulates a timeline from the current state, twice if it repeats. Returns the same as
    /// [`accept`](Self::accept).
    fn dry_run(&mut self, order: &ReplayOrder) -> Result<(Backend, String, Vec<usize>), NodeError> {
        self.preflight()?;
        let abilities = self.abilities();
        if order.steps.is_empty() {
            return Err(NodeError::EmptyTimeline);
        }
        let (backend, reason) = choose_for_all(order, &abilities)?;
        self.check_backend(backend)?;
        let mut state = self.tc()?.current()?;
        let mut row = Row::default();
        let passes = 1 + usize::from(order.pace.repeat != Repeat::Times(1));
        let mut operations = Vec::with_capacity(order.steps.len());
        for (index, step) in (0..passes).flat_map(|_| order.steps.iter().enumerate()) {
            // Most lines of a trace are about other nodes.
            if index > 0 && step.change.is_empty() {
                operations.push(0);
                continue;
            }
            row = step.change.on(&row);
            let next =
                desired(&self.extend(&row), backend, &abilities, &state).map_err(|cause| {
                    NodeError::Step {
                        number: index + 1,
                        at: step.at,
                        cause: Box::new(cause),
                    }
                })?;
            operations.push(diff(&state, &next).len());
            state = next;
        }
        operations.truncate(order.steps.len());
        Ok((backend, reason, operations))
    }

    /// Prepares to apply `row`, and returns the number of kernel writes that remain.
    pub(super) fn prepare(&mut self, row: &Row) -> Result<usize, NodeError> {
        let abilities = self.abilities();
        let backend = self.replayed_by;
        let extended = self.extend(row);
        let prepared = tc::prepare(self.tc()?, &extended, backend, &abilities)?;
        let operations = prepared.operations();
        self.prepared = Some((row.clone(), prepared));
        Ok(operations)
    }

    /// Applies the prepared row, and returns the time at which the kernel acknowledged it.
    pub(super) fn switch(&mut self) -> Result<u64, NodeError> {
        let (row, prepared) = self.prepared.take().ok_or(NodeError::NotPrepared)?;
        let mut done_ns = 0;
        prepared.carry_out(self.tc()?, &mut || done_ns = now_ns())?;
        self.applied = Some(AppliedRow {
            row,
            backend: self.replayed_by,
        });
        Ok(done_ns)
    }
}
