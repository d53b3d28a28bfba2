//! The checks with which `longhaul move` begins.

use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_rescheduler::api::ApiError;
use longhaul_rescheduler::cluster::ClusterSnapshot;
use longhaul_rescheduler::moves::client::{self, PreflightResult, TradeOffPolicy};
use longhaul_rescheduler::recommend::{AssessmentError, MoveSafety};
use longhaul_rescheduler::traffic::{TrafficGraph, observe};

use super::move_command::{MoveArgs, MovePlan, WINDOW};
use crate::cli::matrix::{print_note, print_warning};

impl MoveArgs {
    /// Checks each move. Also returns the reason if the moves are refused as a trade-off.
    pub(super) fn check(
        &self,
        kubectl: &Kubectl,
        plan: &MovePlan,
    ) -> anyhow::Result<(Vec<PreflightResult>, Option<String>)> {
        if plan.moves.is_empty() {
            return Ok((Vec::new(), None));
        }
        if let Some(step) = plan
            .moves
            .iter()
            .find(|step| self.goal.pin.contains(&step.workload))
        {
            anyhow::bail!(
                "`{}` is pinned; remove it from --pin, or remove its move",
                step.workload
            );
        }
        match client::check_installed(kubectl, &plan.namespace) {
            Err(error) if self.dry_run => print_note(&error.to_string()),
            result => result?,
        }

        let is_plain = self.workload.is_some()
            && !self.dry_run
            && !self.probes.wants_verdict()
            && plan.trade_offs == TradeOffPolicy::Allow;
        let snapshot = match ClusterSnapshot::read(kubectl, &plan.namespace) {
            // The right to create a `PodMove` is enough for a plain move.
            Err(ApiError::Forbidden(_)) if is_plain => {
                print_warning(
                    "cannot show which data the move discards; that requires the role \
                     longhaul-observer",
                );
                return Ok((vec![PreflightResult::default(); plan.moves.len()], None));
            }
            snapshot => snapshot?,
        };
        if self.rollback {
            return Ok((client::check(snapshot, None, &plan.moves), None));
        }

        let file = self.traffic.as_deref();
        let prometheus = self.namespace.prometheus_unless(file)?;
        let source = &self.namespace;
        let traffic =
            match source.traffic(kubectl, prometheus.as_ref(), file, &snapshot, &plan.ignored) {
                Err(error) if file.is_some() => return Err(error),
                traffic => traffic,
            };
        // A new recommendation has printed these notes already.
        if let Ok(traffic) = &traffic
            && (self.workload.is_some() || self.recommendation.is_some())
        {
            super::traffic::print_notes(traffic);
        }
        let trade_off = self.assess(kubectl, plan, &snapshot, &traffic)?;

        // Only the agents count connections. The output says so if they could not be asked.
        let connections = if file.is_some() || prometheus.is_some() {
            observe(kubectl, None, &snapshot, 2 * WINDOW, None).ok()
        } else {
            traffic.ok()
        };
        let checks = client::check(snapshot, connections.as_ref(), &plan.moves);
        // A move that is impossible has a reason that says more.
        let is_possible = checks
            .iter()
            .all(|check| check.refusal.is_none() || !self.is_stopped_by(check));
        Ok((checks, if is_possible { trade_off } else { None }))
    }

    /// Returns the reason why the moves are refused as a trade-off, or else notes if they are one.
    fn assess(
        &self,
        kubectl: &Kubectl,
        plan: &MovePlan,
        snapshot: &ClusterSnapshot,
        traffic: &anyhow::Result<TrafficGraph>,
    ) -> anyhow::Result<Option<String>> {
        let is_expected = plan.trade_offs != TradeOffPolicy::Allow;
        let assessment = match traffic {
            Ok(traffic) => {
                let delays = plan.delays(kubectl, self.probes.wants_verdict())?;
                client::assess(
                    snapshot,
                    traffic,
                    delays.as_ref(),
                    &self.goal.pin,
                    &plan.moves,
                )
            }
            Err(_) if !is_expected && self.namespace.prometheus.is_none() => return Ok(None),
            Err(error) => Err(AssessmentError::UnknownTraffic(error.to_string())),
        };
        if let Some(why) = plan.trade_offs.refusal(&assessment) {
            return Ok(Some(why));
        }

        let safety = assessment.unwrap_or_else(|error| MoveSafety::Unknown(error.to_string()));
        if !safety.is_safe() {
            print_note(&safety.to_string());
            if self.probes.wants_verdict() && self.probes.queries().latency.is_none() {
                print_warning(
                    "without --latency-query, harm may go unseen, and the verdict is at best \
                     Inconclusive",
                );
            }
        }
        Ok(None)
    }

    /// Returns `true` if a check ends the command. Other refusals are left to the rescheduler,
    /// which waits for earlier moves and for pods that are starting.
    pub(super) fn is_stopped_by(&self, check: &PreflightResult) -> bool {
        self.dry_run
            || !check.consents.is_empty()
            || ((self.recommendation.is_some() || !self.more.is_empty()) && check.refusal.is_some())
    }
}
