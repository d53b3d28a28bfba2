//! The caveats of a report.

use std::collections::BTreeSet;

use super::main_results::MainResults;
use super::results::RunResults;
use super::verdict::{JudgedClaim, sample_caveat};
use crate::plan::TestbedKind;
use crate::plural::counted;
use crate::run::{RunDescription, occurrences};
use crate::trial_outcome::CaveatSubject;

pub(super) fn caveats(results: &RunResults, judged: &[JudgedClaim]) -> Vec<String> {
    let description = results.description;
    let testbed = TestbedKind::named(&description.testbed);
    let mut points: Vec<String> = Vec::new();
    if let Some(text) = progress(results) {
        points.push(format!("The run is not finished: {text}."));
    }
    points.extend(left_out(results));
    points.extend(results.busy_caveat(&MainResults::new(results).metrics));
    let written = results.written();
    if let Some(caveat) = written.kind_sections().caveat() {
        points.push(caveat.to_owned());
    } else if testbed.is_some_and(TestbedKind::is_simulated) {
        let beyond = written
            .topologies
            .iter()
            .any(|topology| topology.beyond.is_some());
        let ways = if beyond {
            "messages are delayed by their path's delay and jitter, lost messages are resent after one round trip plus 200 ms"
        } else {
            "messages are delayed by exactly their path's delay, nothing is lost unless the plan says so"
        };
        points.push(format!(
            "Time is virtual: {ways}, and programs use no CPU time. Differences between \
             strategies come from the strategies themselves; absolute numbers apply only to the \
             model."
        ));
    }
    if let Some(nodes) = testbed.and_then(|testbed| testbed.labels().nodes) {
        points.push(format!(
            "{nodes} A node reaches its own instance with loopback latency. For the delays \
             measured before the trials, see the section “Delays”; for late requests, CPU steal \
             time and packets dropped by the emulation, see “Testbed health”."
        ));
        for topology in &written.topologies {
            if let Some(beyond) = &topology.beyond {
                points.push(format!("Only delays were measured before the trials. These impairments of {} were not verified: {beyond}. `longhaul verify` checks more.", topology.name));
            }
        }
        if is_dilated(description) {
            points.push(format!(
                "Time was dilated: {} plan seconds per real second. Delays, service times, rates \
                 and all policy timers were scaled, and the results were scaled back. The \
                 overhead of programs and TCP was not scaled, so it is multiplied by {0} in the results.",
                description.time_scale
            ));
        }
    }
    points.push(format!(
        "Verdicts use 95 % confidence intervals over {}, treated as independent \
         samples. The intervals do not cover factors that all trials share, such as the kind of \
         topology or the distribution of service times.",
        results.interval_words()
    ));
    points.extend(sample_caveat(results, judged).map(|text| format!("{text}.")));
    if description.points.len() == 1 {
        let text = "Nothing was varied: the plan has no sweep, so the results may hold only for these settings.";
        points.push(text.to_owned());
    }
    points.extend(results.caveats());
    points.extend_from_slice(results.plan_notes());
    points
}

/// Describes the progress of a run, or returns `None` if it has finished.
pub(super) fn progress(results: &RunResults) -> Option<String> {
    let done = results.done();
    let planned = results.planned();
    // A run restricted to some strategies is finished once all trials of those strategies are done.
    let is_whole_part = results.metadata.left == Some(0) && done == results.planned_of_begun();
    let failed = results.metadata.failed.len() - results.final_failures().len();
    if failed > 0 && done < planned {
        return Some(format!(
            "{} of {} passed, and {} did not; all numbers are based on those that passed",
            results.distinct_passed(),
            results.planned_in_words(),
            results.count_distinct(results.metadata.failed.iter().copied())
        ));
    }
    // The plan of a shrunk failure selects only that trial. If the command line has asked for
    // others too, more than the failed one are left.
    let selected = results.metadata.selected_trial.as_ref();
    let is_single_failure = done == 1
        && results.metadata.left.is_none_or(|left| left <= 1)
        && results
            .final_failures()
            .iter()
            .any(|id| Some(&id.to_string()) == selected);
    (done < planned && !is_whole_part && !is_single_failure).then(|| {
        format!(
            "{} finished; all numbers are based on those",
            results.done_of_planned()
        )
    })
}

/// Lists the strategies that were skipped in a finished run, if any.
fn left_out(results: &RunResults) -> Option<String> {
    if results.metadata.left != Some(0) {
        return None;
    }
    let names: Vec<&str> = results
        .written()
        .strategies
        .iter()
        .enumerate()
        .filter(|(number, _)| results.records_for(0, *number).next().is_none())
        .map(|(_, strategy)| strategy.name.as_str())
        .collect();
    (!names.is_empty()).then(|| format!("Not run: {}.", names.join(", ")))
}

pub(super) fn is_dilated(description: &RunDescription) -> bool {
    (description.time_scale - 1.0).abs() > 1e-12
}

impl RunResults<'_> {
    /// Returns each distinct caveat with the number of trials that have it.
    pub(super) fn trial_caveats(&self) -> Vec<String> {
        self.counted_caveats(None)
    }

    /// Returns the caveats of the trials and of the whole run.
    pub(super) fn caveats(&self) -> impl Iterator<Item = String> {
        self.trial_caveats().into_iter().chain(self.run_caveats())
    }

    /// Returns the notes on how the plan and its files were read.
    pub(super) fn plan_notes(&self) -> &[String] {
        &self.metadata.metadata.notes
    }

    /// Returns the [`caveats`](Self::caveats) that a brief summary shows.
    pub(super) fn brief_caveats(&self) -> impl Iterator<Item = String> {
        // A millisecond is an absolute threshold, which says little by itself.
        let omitted = (!self.has_overload()).then_some(&CaveatSubject::LatePackets);
        self.counted_caveats(omitted)
            .into_iter()
            .chain(self.run_caveats())
    }

    fn counted_caveats(&self, omitted: Option<&CaveatSubject>) -> Vec<String> {
        let mut originals = BTreeSet::new();
        let mut caveats = Vec::new();
        for record in &self.records {
            if !originals.insert(self.metadata.metadata.original(record.trial_id())) {
                continue;
            }
            for (index, caveat) in record.caveats.iter().enumerate() {
                let mut subjects = record.caveat_subjects.iter();
                if !subjects.any(|(own, subject)| *own == index && Some(subject) == omitted) {
                    caveats.push(caveat.as_str());
                }
            }
        }
        occurrences(caveats.into_iter())
            .into_iter()
            .map(|(caveat, count)| format!("{caveat} ({})", counted(count, "trial")))
            .collect()
    }

    fn run_caveats(&self) -> impl Iterator<Item = String> {
        self.idle_strategies()
            .into_iter()
            .chain(self.loss_notes())
            .chain(self.idle_axes())
    }
}
