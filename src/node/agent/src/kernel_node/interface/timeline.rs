//! Replays a timeline on one network interface.

use std::sync::Arc;

use super::{InstallMode, ShapedInterface};
use crate::intent::NodeIntent;
use crate::kernel_node::backend_selection::BackendDecision;
use crate::kernel_node::error::NodeError;
use crate::protocol::{ApplyOutcome, ReplayRequest, ReplayResumption, Request};
use crate::replay::now_ns;
use longhaul_core::log::OrLog;
use longhaul_shaping::timeline::RepeatCount;
use longhaul_shaping::{Backend, Row, desired, diff};
use longhaul_tc::{self as tc, TrafficControl};

impl ShapedInterface {
    /// Validates a timeline and prepares its first step. Returns the chosen backend, the reason
    /// for choosing it, and the number of kernel writes per step in the first pass through the
    /// timeline.
    pub(in crate::kernel_node) fn accept(
        &mut self,
        order: &ReplayRequest,
    ) -> Result<(Backend, String, Vec<usize>), NodeError> {
        self.preflight()?;
        let mode = self.mode_for_timeline(order)?;
        let operations = self.dry_run(order, &mode)?;
        self.replay_mode = Some(mode.clone());
        if let Some(first) = order.steps.first() {
            let unreplayed = InstallMode {
                is_replayed: false,
                ..mode.clone()
            };
            self.hand_over(&first.change.on(&Row::default()), &unreplayed)?;
        }
        self.prepare_device(order)?;
        Ok((mode.decision.backend, mode.decision.reason, operations))
    }

    /// Prepares to resume a timeline that another agent started.
    pub(in crate::kernel_node) fn take_up(
        &mut self,
        taken: &ReplayResumption,
    ) -> Result<(), NodeError> {
        self.preflight()?;
        self.replay_mode = Some(self.mode_for_timeline(&taken.order)?);
        if taken.order.latest(taken.start_realtime_ns, now_ns()) > 0 {
            return Ok(());
        }
        match &taken.before {
            Some(Request::Apply { intent, backend }) => {
                self.apply(&Arc::new(intent.clone()), *backend).map(drop)
            }
            _ => self.prepare_device(&taken.order),
        }
    }

    /// Removes the network device that was created for a replay that never started. Any leftovers
    /// are reported in the status.
    pub(in crate::kernel_node) fn end_replay(&mut self) {
        if self.applied.is_none() {
            self.clear().or_log("cannot remove the device of a replay");
        }
    }

    /// Creates longhaul's network device before a replay starts, so that all nodes can apply the
    /// first step almost simultaneously.
    fn prepare_device(&mut self, order: &ReplayRequest) -> Result<(), NodeError> {
        let abilities = self.abilities();
        let mode = self.replay_mode()?;
        let backend = mode.decision.backend;
        if let Some(first) = order.steps.first().filter(|_| self.applied.is_none()) {
            let row = first.change.on(&Row::default());
            let row = self.extend(&row, &mode);
            self.prepared_device = self.with_links(&row, &mode, |tc| {
                tc::prepare_device(tc, &row, backend, &abilities)
            })?;
        }
        Ok(())
    }

    /// Simulates a timeline from the current state, twice if it repeats. Returns the number of
    /// kernel writes per step.
    fn dry_run(
        &mut self,
        order: &ReplayRequest,
        mode: &InstallMode,
    ) -> Result<Vec<usize>, NodeError> {
        let abilities = self.abilities();
        if order.steps.is_empty() {
            return Err(NodeError::EmptyTimeline);
        }
        let backend = mode.decision.backend;
        self.check_backend(backend)?;
        let mut state = self.tc()?.current()?;
        let mut row = Row::default();
        let passes = 1 + usize::from(order.pace.repeat != RepeatCount::Times(1));
        let mut operations = Vec::with_capacity(order.steps.len());
        for (index, step) in (0..passes).flat_map(|_| order.steps.iter().enumerate()) {
            // Most lines of a trace are about other nodes.
            if index > 0 && step.change.is_empty() {
                operations.push(0);
                continue;
            }
            row = step.change.on(&row);
            self.central_line(&row, mode)?;
            let next = desired(&self.extend(&row, mode), backend, &abilities, &state).map_err(
                |cause| NodeError::Step {
                    number: index + 1,
                    at: step.at,
                    cause: Box::new(cause),
                },
            )?;
            operations.push(diff(&state, &next).len());
            state = next;
        }
        operations.truncate(order.steps.len());
        Ok(operations)
    }

    /// Prepares to apply `intent`, and returns the number of kernel writes that remain.
    pub(in crate::kernel_node) fn prepare(
        &mut self,
        intent: &Arc<NodeIntent>,
    ) -> Result<usize, NodeError> {
        let abilities = self.abilities();
        let mode = self.replay_mode()?;
        let backend = mode.decision.backend;
        let extended = self.extend(intent.row(), &mode);
        let prepared = tc::prepare(self.tc()?, &extended, backend, &abilities)?;
        let operations = prepared.operations();
        self.prepared = Some((Arc::clone(intent), prepared));
        Ok(operations)
    }

    /// Applies the rules of `intent` to the current step of a replay. Discards any prepared step.
    pub(in crate::kernel_node) fn overlay(
        &mut self,
        intent: &NodeIntent,
    ) -> Result<ApplyOutcome, NodeError> {
        let step = self.applied.as_ref().map(|last| last.intent.base().clone());
        let operations = self.prepare(&Arc::new(intent.at_step(step.unwrap_or_default())))?;
        self.switch()?;
        let BackendDecision {
            backend, reason, ..
        } = self.replay_mode()?.decision;
        Ok(ApplyOutcome {
            backend,
            reason,
            has_caveats: false,
            operations,
            leak: None,
        })
    }

    /// Applies the prepared row, and returns the time at which the kernel acknowledged it.
    pub(in crate::kernel_node) fn switch(&mut self) -> Result<u64, NodeError> {
        let (intent, prepared) = self.prepared.take().ok_or(NodeError::NotPrepared)?;
        let mut done_ns = 0;
        let mode = self.replay_mode()?;
        self.with_links(intent.row(), &mode, |tc| {
            prepared.carry_out(tc, &mut || done_ns = now_ns())
        })?;
        self.set_applied(intent, mode);
        Ok(done_ns)
    }
}
