//! Runs a trial in a cluster: deploys the application, puts it under load, changes the delays, and
//! finally removes the application.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_kubernetes::workloads::{
    ApplicationObjects, ReschedulerActivity, TrialError, TrialNamespace,
};
use longhaul_rescheduler::moves::{Phase, PodMove};
use longhaul_rescheduler::time::Timestamp;

use super::external_policy::ExternalPolicy;
use super::{ClusterScenario, workload};
use crate::rescheduling::lab::trial_outcome::outcome_with_load_test;
use crate::rescheduling::request_generator::RequestGenerator;
use crate::rescheduling::rescheduler::ServiceMove;
use crate::rescheduling::trial_driver::{HistoryEntry, HistoryEvent};
use crate::rescheduling::{TimelineEvent, placement_table};
use longhaul_experiment::kind_traits::{RealProcessScenario, Trial};
use longhaul_experiment::lab::InterruptedError;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_programs::{TrialPrograms, load_args_to};
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;

const TICK: Duration = Duration::from_millis(100);

const IGNORED_ERRORS: &str = "`trigger.errors` does not apply to an external policy in a cluster: \
    only response times trigger it, and its moves are not rolled back.";

impl RealProcessScenario for ClusterScenario {
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        if !scale.is_one() {
            return Err(PlanErrorKind::Unplayable(
                "`timeScale` cannot scale the clocks of real programs; remove it",
            ));
        }
        RealProcessScenario::check(&self.plan, scale)
    }

    fn duration(&self) -> Span {
        self.steps
            .last()
            .map_or(self.plan.duration, |step| step.end().since(Moment::START))
    }

    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        self.run(trial, lab)
            .map_err(|error| match error.downcast_ref() {
                Some(TrialError::Interrupted) => InterruptedError.into(),
                _ => error,
            })
    }
}

impl ClusterScenario {
    fn run(&self, trial: &Trial, mut lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        let kubectl = lab.kubectl.clone().context("manifests need a cluster")?;
        let stop = lab.stop_flag();
        let is_stopped = || stop.load(Ordering::Relaxed);
        let nodes: Vec<String> = lab
            .nodes()
            .iter()
            .map(|node| node.name.to_string())
            .collect();
        let objects = ApplicationObjects::parse(&kubectl, &self.manifests)?;
        let deployments = objects.deployments();
        for name in self.pinned.keys() {
            ensure!(
                deployments.iter().any(|(known, _)| known == name),
                "pinned: there is no Deployment `{name}`"
            );
        }
        let start = self.start_nodes(&deployments, trial);
        let start_names: BTreeMap<String, Vec<String>> = start
            .iter()
            .map(|(name, indices)| {
                (
                    name.clone(),
                    indices.iter().map(|node| nodes[*node].clone()).collect(),
                )
            })
            .collect();

        let namespace = TrialNamespace::create(
            &kubectl,
            self.plan.trigger.window.as_duration(),
            &is_stopped,
        )?;
        namespace.deploy(objects, &nodes, &start_names)?;
        let first_placement = namespace.placement()?;
        let address = namespace.address(&self.entry, self.port)?;
        let named = trial
            .topology
            .matrix
            .names()
            .iter()
            .position(|name| Some(name) == self.clients.as_ref());
        let clients = named
            .or_else(|| start.get(&self.entry)?.first().copied())
            .unwrap_or(0);
        let mut programs = self.start_loads(trial, &lab, clients, address)?;
        namespace.start_rescheduler(&self.spec(trial.strategy))?;
        lab.reset_counters()?;
        programs.start_load(&mut lab)?;
        let begun =
            Timestamp(SystemTime::now() + lab.start.saturating_duration_since(Instant::now()));
        let mut history = self.play_with_policy(trial, &kubectl, &mut lab, &mut programs)?;
        let summary = namespace.summary()?;
        let placement = placement_table::table(&first_placement, &namespace.placement()?);
        if let Some(last) = self.steps.last() {
            // The controller would blame the overload on its last round, and roll that back.
            namespace.stop_rescheduler()?;
            wait_until(last.end(), &mut lab, &mut programs, &|| false)?;
        }
        programs.wait_for_loads(&lab, self.plan.timeout, |_| {})?;
        let requests = programs.records(&lab)?;
        let conduct = lab.conduct()?;
        namespace.delete()?;

        let mut plan = self.plan.clone();
        plan.application.services = deployments
            .into_iter()
            .map(|(name, _)| workload(name))
            .collect();
        let workloads: Vec<&String> = plan
            .application
            .services
            .iter()
            .map(|service| &service.name)
            .collect();
        history.extend(
            summary
                .moves
                .iter()
                .filter_map(|pod_move| history_entry(pod_move, &workloads, &nodes, begun)),
        );
        history.sort_by_key(|event| event.at);
        let mut outcome = outcome_with_load_test(&plan, trial, &requests, &history, &self.steps);
        outcome.evidence.push(placement);
        add_summary(&mut outcome, &summary);
        if trial.strategy.program.is_some() && plan.trigger.rule.errors < 1.0 {
            outcome.caveats.push(IGNORED_ERRORS.to_owned());
        }
        let departures: Vec<_> = requests
            .iter()
            .map(|(_, record)| record.departure())
            .collect();
        conduct.note(
            &mut outcome,
            &departures,
            plan.trigger.rule.target,
            TimeScale::ONE,
        );
        Ok(outcome)
    }

    /// Starts one load generator per request kind. They wait for a shared start time.
    fn start_loads(
        &self,
        trial: &Trial,
        lab: &LabTrial,
        node: NodeIndex,
        address: SocketAddr,
    ) -> anyhow::Result<TrialPrograms> {
        let mut traces = BTreeMap::<usize, String>::new();
        let steps = self.steps.iter().flat_map(|step| step.sends(trial.streams));
        for (at, kind) in RequestGenerator::new(&self.plan, trial.streams).chain(steps) {
            let trace = traces
                .entry(kind)
                .or_insert_with(|| "at_ms,client\n".to_owned());
            writeln!(trace, "{:.6},0", at.since(Moment::START).as_millis_f64())?;
        }
        let mut programs = TrialPrograms::default();
        let timeout = self.plan.timeout;
        for (kind, trace) in traces {
            let args = load_args_to(
                &format!("http://{address}{}", self.paths[kind]),
                kind,
                timeout,
                timeout,
            );
            programs.add_numbered_load(lab, node, kind, &trace, &args)?;
        }
        programs.wait_until_ready(lab)?;
        Ok(programs)
    }

    /// Plays the timeline. An external policy runs beside it, so that it cannot delay the events.
    fn play_with_policy(
        &self,
        trial: &Trial,
        kubectl: &Kubectl,
        lab: &mut LabTrial,
        programs: &mut TrialPrograms,
    ) -> anyhow::Result<Vec<HistoryEntry>> {
        let Some(command) = &trial.strategy.program else {
            return self.play_timeline(trial, lab, programs, &|| false);
        };

        let is_over = AtomicBool::new(false);
        let folder = lab.plan_folder.clone();
        let policy = ExternalPolicy {
            scenario: self,
            kubectl,
            start: lab.start,
            is_over: &|| is_over.load(Ordering::Relaxed),
        };
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| policy.run(trial, command, &folder));
            let events = self.play_timeline(trial, lab, programs, &|| thread.is_finished());
            is_over.store(true, Ordering::Relaxed);
            let decisions = thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            Ok([events?, decisions?].concat())
        })
    }

    /// Applies the events at their times, until `duration` ends or `has_failed` returns `true`.
    fn play_timeline(
        &self,
        trial: &Trial,
        lab: &mut LabTrial,
        programs: &mut TrialPrograms,
        has_failed: &dyn Fn() -> bool,
    ) -> anyhow::Result<Vec<HistoryEntry>> {
        let mut history = Vec::new();
        for (at, change) in &self.plan.changes {
            wait_until(*at, lab, programs, has_failed)?;
            if has_failed() {
                break;
            }

            let begun = lab.now();
            let (description, what) = match change {
                TimelineEvent::Delays(new) => {
                    lab.set_delays(new.in_topology(trial.id.topology))?;
                    (new.describe(), HistoryEvent::Delays)
                }
                TimelineEvent::Link(link) => {
                    lab.set_link(link)?;
                    (link.describe(), HistoryEvent::Links(link.describe()))
                }
                TimelineEvent::FailMove(_) => continue,
            };
            lab.note(description, *at, begun);
            history.push(HistoryEntry { at: *at, what });
        }
        wait_until(
            Moment::START + self.plan.duration,
            lab,
            programs,
            has_failed,
        )?;
        Ok(history)
    }
}

fn wait_until(
    moment: Moment,
    lab: &mut LabTrial,
    programs: &mut TrialPrograms,
    has_failed: &dyn Fn() -> bool,
) -> anyhow::Result<()> {
    while let Some(left) = lab.instant(moment).checked_duration_since(Instant::now())
        && !has_failed()
    {
        lab.check_stop()?;
        programs.check()?;
        std::thread::sleep(left.min(TICK));
    }
    lab.check_nodes()
}

/// Converts the result of a pod move to an entry in the trial's history, using the controller's
/// timestamp.
fn history_entry(
    pod_move: &PodMove,
    workloads: &[&String],
    nodes: &[String],
    begun: Timestamp,
) -> Option<HistoryEntry> {
    let [from, to] = [&pod_move.spec.from, &pod_move.spec.to]
        .map(|name| nodes.iter().position(|node| node == name));
    let moved = ServiceMove {
        service: workloads
            .iter()
            .position(|name| **name == pod_move.spec.workload)?,
        from: from?,
        to: to?,
    };
    let elapsed = u64::try_from(pod_move.status.since?.since(begun).as_nanos()).ok()?;
    Some(HistoryEntry {
        at: Moment::START + Span::from_nanos(elapsed),
        what: match pod_move.status.phase {
            Phase::Done => HistoryEvent::Moved(moved),
            phase if phase.is_final() => {
                HistoryEvent::Stayed(moved, pod_move.status.message.clone())
            }
            _ => HistoryEvent::Stayed(moved, "the trial ended before the move finished".to_owned()),
        },
    })
}

fn add_summary(outcome: &mut TrialOutcome, summary: &ReschedulerActivity) {
    let durations: Vec<f64> = (summary.moves.iter())
        .filter(|pod_move| pod_move.status.phase == Phase::Done)
        .filter_map(|pod_move| {
            Some(
                pod_move
                    .status
                    .since?
                    .since(pod_move.metadata.creation_timestamp?)
                    .as_secs_f64(),
            )
        })
        .collect();
    let move_time =
        (!durations.is_empty()).then(|| durations.iter().sum::<f64>() / durations.len() as f64);
    for (name, value) in [
        ("moveTime", move_time),
        ("rollbacks", Some(summary.rollbacks as f64)),
        ("predictionError", summary.prediction_error),
    ] {
        outcome
            .metrics
            .extend(value.map(|value| (name.to_owned(), value)));
    }
    let problem = summary.problem.as_ref();
    outcome.caveats.extend(problem.map(|problem| {
        format!("At the end the rescheduler could not observe the application: {problem}.")
    }));
}
