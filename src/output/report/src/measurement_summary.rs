//! The messages with which `verify`, `measure` and `ci` present a measurement.

use crate::impairment_table::{beyond_messages, beyond_table, failure_table};
use crate::large_packet_results::large_messages;
use crate::link_results::{self, link_lines};
use crate::number_format::{counted, thousands};
use crate::path_tables::{
    MATRIX_TABLE_NODES, matrix_table, missing_lines, path_table, round_trip_table,
    selected_path_table, shortest, span_millis,
};
use crate::rate_check_results::rate_messages;
use crate::verdict_text::{
    lines_for_causes, long_tail, reachability_line, summary_line, undersampled_text, verdict_text,
};
use longhaul_core::message::{Message, Role, results, texts, with_role};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Span};
use longhaul_measure::{
    ComparisonBasis, DelayComparison, ImpairmentCheck, LinkVerdict, MeasuredFraction, PathResult,
    RangeVerdict, Verdict, VerdictReason,
};

/// Maximum number of rows in a table of failures.
const MAX_FAILED_ROWS: usize = 20;

/// Maximum number of rows in a table of all paths.
const MAX_ROWS: usize = MATRIX_TABLE_NODES * (MATRIX_TABLE_NODES - 1);

/// The line below a table from which the paths' own latency is subtracted.
const ADDED_DELAY: &str = "added delay only: the paths' own latency is subtracted";

/// The failures that the caller explains. A summary suggests no next step for those.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExplainedFailures {
    None,
    /// The caller names the one reason why paths fail.
    CommonCause,
    /// The caller has a line for each path that has lost too many probes.
    LostPaths,
}

pub struct MeasurementSummary<'a> {
    names: &'a [NodeName],
    comparison: &'a DelayComparison,
    /// The check of the paths that are not cut.
    check: ImpairmentCheck,
    pub links: &'a [LinkVerdict],
    /// False if no delays are applied, so that only reachability is judged.
    pub judges_delays: bool,
    /// True if the paths' own latency has been subtracted from the measured one.
    pub is_added_delay: bool,
    pub explained: ExplainedFailures,
}

impl<'a> MeasurementSummary<'a> {
    pub fn new(
        names: &'a [NodeName],
        comparison: &'a DelayComparison,
        check: &ImpairmentCheck,
    ) -> Self {
        Self {
            names,
            comparison,
            check: without_cuts(check),
            links: &[],
            judges_delays: true,
            is_added_delay: false,
            explained: ExplainedFailures::None,
        }
    }

    pub fn has_passed(&self) -> bool {
        self.comparison.verdict == Verdict::Pass && !self.comparison.interrupted
    }

    /// Returns the matrix, and the rows that need attention or, if `is_verbose` is set, all rows.
    pub fn tables(&self, columns: usize, is_verbose: bool) -> Vec<Message> {
        let Self {
            names, comparison, ..
        } = *self;
        let paths = &comparison.paths;
        let has_one_sender = paths.iter().all(|path| path.from == paths[0].from);
        if has_one_sender && !self.judges_delays && !is_verbose {
            return vec![Message::result(round_trip_table(names, comparison))];
        }

        let mut tables = Vec::new();
        if names.len() <= MATRIX_TABLE_NODES {
            tables.extend(matrix_table(names, comparison, columns, self.judges_delays));
        }

        // The latencies of a real network are the result, even if they fit no matrix.
        if is_verbose || (tables.is_empty() && !self.judges_delays) {
            tables.push(path_table(names, comparison, MAX_ROWS, columns));
            let max_rows = if names.len() <= MATRIX_TABLE_NODES {
                usize::MAX
            } else {
                MAX_ROWS
            };
            tables.extend(beyond_table(names, &self.check, max_rows, columns));
        } else {
            let paths: Vec<_> = comparison
                .paths
                .iter()
                .filter(|path| self.needs_attention(path))
                .collect();
            if !paths.is_empty() {
                tables.push(selected_path_table(
                    names,
                    comparison,
                    paths,
                    MAX_FAILED_ROWS,
                    columns,
                ));
            }
            tables.extend(failure_table(names, &self.check, MAX_FAILED_ROWS, columns));
        }

        if self.is_added_delay
            && let Some(first) = tables.first_mut()
        {
            let ending = if first.ends_with('\n') { "\n" } else { "" };
            *first = format!("{}\n{ADDED_DELAY}{ending}", first.trim_end());
        }
        tables.into_iter().map(Message::result).collect()
    }

    fn needs_attention(&self, path: &PathResult) -> bool {
        path.verdict != Verdict::Pass
            || (path.lost > 0 && !path.is_cut() && !self.intends_loss(path))
    }

    fn intends_loss(&self, path: &PathResult) -> bool {
        let checks = &self.check.paths;
        checks
            .binary_search_by_key(&(path.from, path.to), |check| (check.from, check.to))
            .is_ok_and(|index| checks[index].lost.is_some())
    }

    /// Returns the findings besides the tables and the verdict.
    pub fn findings(&self, is_verbose: bool) -> Vec<Message> {
        let Self {
            names,
            comparison,
            links,
            ..
        } = *self;
        let check = &self.check;
        let mut messages = vec![Message::detail(if self.judges_delays {
            summary_line(comparison, check, links)
        } else {
            reachability_line(comparison)
        })];
        let causes = lines_for_causes(comparison, |reason| {
            reason != VerdictReason::Lost || self.explained != ExplainedFailures::LostPaths
        });
        messages.extend(with_role(Role::Failure, texts(causes)));
        messages.extend(
            missing_lines(names, &comparison.missing)
                .into_iter()
                .map(Message::failure),
        );

        let link_lines = if is_verbose {
            link_lines(links)
        } else {
            link_results::lines(links, true)
        };
        for (lines, has_failed, passing_role) in [
            (
                large_messages(names, &check.large),
                check.drops_large(),
                Role::Detail,
            ),
            (
                rate_messages(names, &check.rates),
                check.misses_rates(),
                Role::Result,
            ),
            (
                results(link_lines).collect(),
                links.iter().any(LinkVerdict::is_wrong),
                Role::Result,
            ),
        ] {
            for mut message in lines {
                if message.role == Role::Result {
                    message.role = if has_failed {
                        Role::Failure
                    } else {
                        passing_role
                    };
                }
                messages.push(message);
            }
        }

        messages.extend(beyond_messages(check));
        if self.explained == ExplainedFailures::None {
            messages.extend(next_step(comparison));
        }
        if self.has_passed() && self.judges_delays {
            messages.extend(self.outlier_note());
            messages
                .extend(undersampled_text(comparison, &check.not_judged()).map(Message::warning));
        }
        messages
    }

    /// Returns a note if the errors have a long tail that exceeds the tolerance of its paths.
    fn outlier_note(&self) -> Option<Message> {
        let comparison = self.comparison;
        if long_tail(comparison).is_empty() {
            return None;
        }

        let excesses: Vec<Span> = comparison
            .paths
            .iter()
            .filter_map(|path| self.excess(path))
            .collect();
        Some(Message::note(format!(
            "single probes on {} were up to {:.1} ms late; the verdict judges medians",
            counted(excesses.len(), "path"),
            excesses.iter().max()?.as_millis_f64()
        )))
    }

    /// Returns the lateness of a path's 99th percentile, if that is outside the tolerance.
    fn excess(&self, path: &PathResult) -> Option<Span> {
        let (expected, slowest) = match self.comparison.basis {
            ComparisonBasis::OneWay => (
                path.intended_median.as_nanos(),
                path.one_way?.p99.as_nanos(),
            ),
            ComparisonBasis::RoundTrip => (
                path.intended_rtt_median.as_nanos(),
                path.rtt?.p99.as_nanos(),
            ),
        };
        let excess = Span::from_nanos(slowest.saturating_sub(expected));
        let is_allowed = self
            .comparison
            .tolerance
            .allows(Delay::from_nanos(expected), excess);
        (!is_allowed).then_some(excess)
    }

    /// Returns the line that starts with `PASS`, `FAIL` or the reason why no delay was judged.
    /// `is_complete` is false if the network has properties that no probe can judge.
    pub fn verdict(&self, is_complete: bool) -> String {
        let comparison = self.comparison;
        if !self.has_passed() {
            let text = verdict_text(comparison, &self.check, self.links);
            if self.judges_delays && comparison.count(Verdict::Fail) > 0 {
                return format!("{text} (tolerance: {})", self.tolerance());
            }
            return text;
        }

        let (cut, open): (Vec<_>, Vec<_>) = comparison.paths.iter().partition(|path| path.is_cut());
        let paths = paths_are(open.len(), cut.is_empty());
        let mut parts = vec![match comparison.error {
            _ if open.is_empty() => {
                "PASS for the intended loss only; no delay was judged".to_owned()
            }
            Some(error) if self.judges_delays => {
                let scope = if is_complete && self.check.not_judged().is_empty() {
                    ""
                } else {
                    " for delays"
                };
                // With jitter, the errors of single probes are intended.
                let chances = open.iter().map(|path| path.chance.0.max(path.chance.1));
                let detail = match chances.max().filter(|chance| chance.as_nanos() > 0) {
                    Some(chance) => {
                        format!("plus up to {} ms of sampling error", span_millis(chance))
                    }
                    None => format!("median error {} ms", span_millis(error.p50)),
                };
                format!(
                    "PASS{scope}: {paths} within {} ({detail})",
                    self.tolerance()
                )
            }
            _ if !self.judges_delays && open.iter().all(|path| path.from == open[0].from) => {
                targets_answer(open.len())
            }
            _ if !self.judges_delays => format!("no delays are applied; {paths} up"),
            _ => format!("PASS for reachability; no delay was judged; {paths} up"),
        }];
        if !cut.is_empty() {
            parts.push(format!("{} cut", paths_are(cut.len(), open.is_empty())));
        }
        let unintended = open.iter().filter(|path| !self.intends_loss(path));
        let lost: u64 = unintended.map(|path| u64::from(path.lost)).sum();
        if lost > 0 {
            parts.push(format!("{} lost", counted(lost, "probe")));
        }
        parts.join("; ")
    }

    fn tolerance(&self) -> String {
        let tolerance = self.comparison.tolerance;
        let relative = shortest(tolerance.relative * 100.0);
        let absolute = span_millis(tolerance.absolute);
        if tolerance.relative <= 0.0 {
            format!("{absolute} ms")
        } else if tolerance.absolute == Span::ZERO {
            format!("{relative} %")
        } else {
            format!("{relative} % or {absolute} ms")
        }
    }
}

/// Suggests what to do about the paths that have not passed.
fn next_step(comparison: &DelayComparison) -> Option<Message> {
    let causes: Vec<_> = comparison
        .paths
        .iter()
        .filter_map(|path| path.cause)
        .collect();
    let step = if causes.contains(&VerdictReason::NotHeld) {
        "`longhaul status` while the delays are applied; it names those that were removed"
    } else if causes.contains(&VerdictReason::Lost) {
        "ping on a failed path; a firewall or a missing route may drop the probes"
    } else if causes.contains(&VerdictReason::Delay) {
        "again while the network is idle, with more --probes, or with a wider --tolerance"
    } else if comparison.paths.iter().any(PathResult::met_busy_machine) {
        "again with less load on this machine, or with a wider --tolerance"
    } else {
        return None;
    };
    Some(Message::pointer(format!("try: {step}")))
}

fn paths_are(count: usize, are_all: bool) -> String {
    match count {
        1 => "1 path is".to_owned(),
        2 if are_all => "both paths are".to_owned(),
        _ if are_all => format!("all {} paths are", thousands(count)),
        _ => format!("{} paths are", thousands(count)),
    }
}

fn targets_answer(count: usize) -> String {
    match count {
        1 => "the target answers".to_owned(),
        2 => "both targets answer".to_owned(),
        _ => format!("all {} targets answer", thousands(count)),
    }
}

/// Leaves out the cut paths, whose loss is no matter of statistics.
fn without_cuts(check: &ImpairmentCheck) -> ImpairmentCheck {
    let mut open = check.clone();
    open.paths.retain(|path| !path.lost.is_some_and(is_total));
    if open.paths.len() < check.paths.len() {
        // The pooled share includes the cuts, so it is shown only to explain a failure.
        open.lost
            .take_if(|pooled| pooled.judgement != RangeVerdict::Outside);
    }
    open
}

fn is_total(loss: MeasuredFraction) -> bool {
    loss.intended >= 1.0 && loss.count == loss.of
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::test_fixtures::comparison;
    use longhaul_matrix::DelayMatrix;
    use longhaul_measure::ProbeSample;

    /// Returns the default output for two nodes whose first probes take `first_ms`.
    fn output(delay_ms: u64, first_ms: Option<u64>) -> String {
        let text = format!("0,{delay_ms}\n{delay_ms},0\n");
        let matrix: DelayMatrix = longhaul_formats::parse(
            "net.csv",
            text.as_bytes(),
            longhaul_formats::ReadOptions::default(),
        )
        .unwrap();
        let mut samples = Vec::new();
        for (from, to) in matrix.paths() {
            for seq in 0..10 {
                let one_way =
                    if seq == 0 { first_ms } else { Some(delay_ms) }.map(Delay::from_millis);
                samples.push(ProbeSample {
                    from,
                    to,
                    seq,
                    sent_ns: 0,
                    one_way,
                    rtt: None,
                });
            }
        }

        let comparison = comparison(&matrix, &samples);
        let summary =
            MeasurementSummary::new(matrix.names(), &comparison, &ImpairmentCheck::default());
        let mut messages = [summary.tables(100, false), summary.findings(false)].concat();
        messages.retain(|message| message.role != Role::Detail);
        longhaul_core::message::texts(messages).join("\n") + &summary.verdict(true)
    }

    #[test]
    fn late_probes_are_noted_relative_to_their_delay() {
        assert!(
            output(20, Some(31)).contains("note: single probes on 2 paths were up to 11.0 ms late")
        );
        assert!(!output(500, Some(511)).contains("note: "));
    }

    #[test]
    fn pass_shows_a_loss_that_was_not_intended() {
        let text = output(20, None);
        assert_eq!(text.matches("1/10  pass").count(), 2, "{text}");
        assert!(text.ends_with("; 2 probes lost"), "{text}");
    }
}
