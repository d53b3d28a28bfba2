//! Asks an external program for placements in a cluster, and carries them out as `PodMove`s.
//!
//! The controller only measures the response time. As in a lab, every answer is applied unless it
//! gains less than `leastGain`, and no move is rolled back.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;

use longhaul_core::units::{Moment, Span};
use longhaul_experiment::execute::with_program;
use longhaul_experiment::kind_traits::Trial;
use longhaul_external_policies::placement_protocol::{
    ProgramPlacer, QueryContext, ReschedulingTrigger,
};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::workloads::measured_delays;
use longhaul_policies::placement::NO_DEADLINE;
use longhaul_policies::placement::trade::rescheduling_decision::decide;
use longhaul_policies::placement::trade::rescheduling_trigger::Reason;
use longhaul_rescheduler::TRIAL_NAMESPACE;
use longhaul_rescheduler::api::{POD_MOVES, RESCHEDULERS, find};
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::controller::ReschedulerOverview;
use longhaul_rescheduler::moves::client::request;
use longhaul_rescheduler::moves::{MoveSpec, PodMove};
use longhaul_rescheduler::recommend::{
    CostObjective, MoveRestrictions, PolicyQuery, RecommendationRequest,
};
use longhaul_rescheduler::traffic::{IgnoredCallers, observe};

use super::ClusterScenario;
use crate::rescheduling::TrafficUnit;
use crate::rescheduling::rescheduler::describe_gain;
use crate::rescheduling::trial_driver::{HistoryEntry, HistoryEvent, program_placer};

const TICK: Duration = Duration::from_millis(100);

/// Interval at which a running move is checked.
const MOVE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The decisions of an external program during one trial.
pub(super) struct ExternalPolicy<'a> {
    pub(super) scenario: &'a ClusterScenario,
    pub(super) kubectl: &'a Kubectl,
    /// The instant at which the load starts.
    pub(super) start: Instant,
    /// Returns `true` once no further move may start.
    pub(super) is_over: &'a (dyn Fn() -> bool + Sync),
}

impl ExternalPolicy<'_> {
    /// Runs the program in `folder` until the trial is over, and returns its decisions.
    pub(super) fn run(
        &self,
        trial: &Trial,
        command: &[String],
        folder: &Path,
    ) -> anyhow::Result<Vec<HistoryEntry>> {
        let trigger = self.scenario.plan.trigger;
        with_program(command, folder, |program| {
            let mut placer = program_placer(program, trial)?;
            let mut history = Vec::new();
            let mut next = self.start + trigger.window.as_duration();
            while self.sleep_until(next) {
                next = Instant::now() + trigger.every.as_duration();
                let Some(mean) = self.response_time()? else {
                    continue;
                };
                if mean <= trigger.rule.target {
                    continue;
                }

                let triggered = Instant::now();
                let (entry, moves) = self.decide(&mut placer, mean)?;
                history.push(entry);
                for spec in &moves {
                    self.carry_out(spec)?;
                }
                next = triggered + trigger.rule.cool_down.as_duration();
                if !moves.is_empty() {
                    // The next window must not contain the old placement.
                    next = next.max(Instant::now() + trigger.window.as_duration());
                }
            }
            Ok(history)
        })
    }

    /// Returns `false` if the trial is over first.
    fn sleep_until(&self, due: Instant) -> bool {
        while !(self.is_over)() {
            match due.checked_duration_since(Instant::now()) {
                Some(left) => std::thread::sleep(left.min(TICK)),
                None => return true,
            }
        }
        false
    }

    /// Returns the mean time of the controller's probes, unless it cannot observe the application.
    fn response_time(&self) -> anyhow::Result<Option<Span>> {
        let address = RESCHEDULERS.named(Some(TRIAL_NAMESPACE), "longhaul");
        let overview: ReschedulerOverview =
            find(self.kubectl, address)?.context("the trial's Rescheduler was deleted")?;
        if let Some(problem) = overview.problem() {
            tracing::debug!("the policy is not asked: {problem}");
            return Ok(None);
        }
        Ok(overview.response_time())
    }

    fn decide(
        &self,
        placer: &mut ProgramPlacer,
        mean: Span,
    ) -> anyhow::Result<(HistoryEntry, Vec<MoveSpec>)> {
        let trigger = self.scenario.plan.trigger;
        let snapshot = ClusterSnapshot::read(self.kubectl, TRIAL_NAMESPACE)?;
        let window = trigger.window.as_duration();
        let mut traffic = observe(self.kubectl, None, &snapshot, window, None)?;
        traffic.ignore_callers(&snapshot, &IgnoredCallers::default());
        traffic.resolve(&snapshot);

        let pinned = self.scenario.pinned.keys();
        let restrictions = MoveRestrictions {
            pinned: pinned
                .map(|name| (name.clone(), "the workload is pinned".to_owned()))
                .collect(),
            ..MoveRestrictions::default()
        };
        let delays = measured_delays(self.kubectl)?;
        let query = PolicyQuery::new(RecommendationRequest {
            snapshot: &snapshot,
            traffic: &traffic,
            delays: delays.as_ref(),
            objective: match trigger.traffic {
                TrafficUnit::Bytes => CostObjective::Bytes,
                TrafficUnit::Calls => CostObjective::Calls,
            },
            entries: &[],
            restrictions: &restrictions,
        })?;

        let at = self.now();
        placer.context = QueryContext {
            at,
            why: Some(ReschedulingTrigger {
                mean_ms: Some(mean.into()),
                target_ms: trigger.rule.target.into(),
                failed: None,
            }),
            calls: query.calls(),
        };
        let decision = decide(query.problem(), placer, NO_DEADLINE);
        placer.check()?;
        let took = self.now().since(at);

        let mut moves = query.moves(&decision.placement);
        if !decision.is_worth(trigger.rule.least_gain) {
            moves.clear();
        }
        let what = HistoryEvent::Placed(
            Reason::Slow(mean),
            describe_gain(&decision),
            moves.len(),
            took,
        );
        Ok((HistoryEntry { at, what }, moves))
    }

    /// Requests a move and waits for its end. The trial's history gets the result later.
    fn carry_out(&self, spec: &MoveSpec) -> anyhow::Result<()> {
        if (self.is_over)() {
            return Ok(());
        }

        let name = request(self.kubectl, TRIAL_NAMESPACE, spec)?;
        while self.sleep_until(Instant::now() + MOVE_POLL_INTERVAL) {
            let found: PodMove = find(self.kubectl, POD_MOVES.named(Some(TRIAL_NAMESPACE), &name))?
                .with_context(|| format!("the PodMove {name} was deleted"))?;
            if found.status.phase.is_final() {
                break;
            }
        }
        Ok(())
    }

    fn now(&self) -> Moment {
        let elapsed = u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        Moment::from_nanos(elapsed)
    }
}
