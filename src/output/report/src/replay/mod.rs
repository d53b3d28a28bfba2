//! Formats a timeline replay: its planned steps, each executed switch from one step to the next,
//! and a summary.

mod dry_run;
mod judge;
mod queued_probes;
mod results;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use serde_json::{Value, json};

use super::number_format::{counted, thousands};
use super::path_tables::{align, empty_table};
use super::result_files::json;
pub use dry_run::{plan_details, plan_json};
pub use judge::{LabelledProbe, MeasurementConditions, StepResult, judge, label};
pub use queued_probes::exclude_queued;
pub use results::{results_json, results_messages, results_table, samples_csv};

use crate::time_format::timestamp;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_network::timeline::{
    ReplayGap, StepChange, StepSwitch, SwitchRecord, Timeline, changes, changes_from, write_moment,
};
use longhaul_shaping::Impairment;

/// Target for the maximum time between the first and the last node switching to a step. A note is
/// printed if it is exceeded.
pub const MAX_SKEW: Span = Span::from_millis(20);

/// Maximum number of timeline steps listed by [`plan_table`].
const MAX_SHOWN_STEPS: usize = 60;

/// Maximum number of failures, and of suspensions, that a summary lists.
const MAX_NOTES: usize = 5;

/// One switch to a new timeline step, aggregated over all nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchSummary {
    /// The 1-based sequence number of the switch within the replay.
    pub number: u64,
    /// Index of the timeline step that was switched to.
    pub step: usize,
    /// Planned time, from the start of the replay.
    pub at: Span,
    /// Maximum time by which any node started the switch late.
    pub late: Span,
    /// The longest time that any node took to apply the step.
    pub took: Span,
    /// Time between the first and the last node completing the switch.
    pub skew: Span,
    /// Total number of operations that the nodes performed to apply the step.
    pub operations: usize,
    /// The nodes on which the switch failed, each with the reason.
    pub failed: Vec<(NodeIndex, String)>,
    /// The nodes that had become unreachable before this step.
    pub lost: Vec<NodeIndex>,
}

/// A node that became unreachable during a replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostNode {
    /// Time at which the loss was detected, from the start of the replay.
    pub at: Span,
    /// The cause, as reported by the node or its caller.
    pub why: String,
}

/// The record of a replay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplayRecord {
    /// Start time by the controller's clock, in nanoseconds since the Unix epoch.
    pub start_ns: u64,
    /// Start time according to each node's clock.
    pub starts_ns: Vec<u64>,
    /// The times at which each node switched steps, by its own clock.
    pub stamps: Vec<Vec<SwitchRecord>>,
    /// The periods in which each node's replay was suspended because its agent was lost, by the
    /// node's own clock.
    pub gaps: Vec<Vec<ReplayGap>>,
    /// A summary of each switch to a new step.
    pub switches: Vec<SwitchSummary>,
    pub lost: BTreeMap<NodeIndex, LostNode>,
    /// Time from the start of the replay until a signal ended it early, if one did.
    pub cut_short: Option<Span>,
}

/// Summarizes one switch to a new step, or returns `None` if no node has a timestamp for it.
/// Timestamps are taken relative to each node's own planned time, so clock offsets do not appear as
/// skew.
pub fn switch_summary(switch: StepSwitch, record: &ReplayRecord) -> Option<SwitchSummary> {
    let stamps: Vec<(NodeIndex, &SwitchRecord)> = (0..)
        .zip(&record.stamps)
        .filter_map(|(node, stamps)| {
            Some((
                node,
                stamps.iter().rfind(|stamp| stamp.number == switch.number)?,
            ))
        })
        .collect();
    if stamps.is_empty() {
        return None;
    }
    let succeeded = stamps
        .iter()
        .map(|(_, stamp)| *stamp)
        .filter(|stamp| stamp.error.is_none());
    let late = succeeded
        .clone()
        .map(|stamp| stamp.begun_ns.saturating_sub(stamp.planned_ns));
    let took = succeeded
        .clone()
        .map(|stamp| stamp.done_ns.saturating_sub(stamp.begun_ns));
    let done = succeeded
        .clone()
        .map(|stamp| stamp.done_ns.saturating_sub(stamp.planned_ns));
    let first = done.clone().min().unwrap_or(0);
    let skew = done.max().unwrap_or(0) - first;
    let failed = stamps
        .iter()
        .filter_map(|(node, stamp)| Some((*node, stamp.error.clone()?)));
    let mut lost: Vec<NodeIndex> = record.lost.keys().copied().collect();
    lost.retain(|node| stamps.iter().all(|(stamped, _)| stamped != node));
    Some(SwitchSummary {
        number: switch.number,
        step: switch.step,
        at: switch.at,
        late: Span::from_nanos(late.max().unwrap_or(0)),
        took: Span::from_nanos(took.max().unwrap_or(0)),
        skew: Span::from_nanos(skew),
        operations: succeeded.map(|stamp| stamp.operations).sum(),
        failed: failed.collect(),
        lost,
    })
}

/// Formats the progress line for one switch to a new step.
pub fn switch_line(timeline: &Timeline, summary: &SwitchSummary) -> String {
    let timing = format!(
        ": {}, nodes switched within {} of each other, {} late, took {}",
        counted(summary.operations, "update"),
        millis(summary.skew),
        millis(summary.late),
        millis(summary.took)
    );
    switch_line_with(timeline, summary, &timing)
}

/// Like [`switch_line`], with the number of paths that the step changes instead of its timing.
pub fn brief_switch_line(timeline: &Timeline, summary: &SwitchSummary) -> String {
    let step = timeline.steps().get(summary.step);
    // The first step lists all impaired paths, whatever they had before.
    let verb = if summary.step == 0 { "set" } else { "changed" };
    let changes = match step.map_or(0, |step| step.paths.iter().count()) {
        // The step may still change a downlink or a single port.
        0 => String::new(),
        count => format!(": {} {verb}", counted(count, "path")),
    };
    switch_line_with(timeline, summary, &changes)
}

fn switch_line_with(timeline: &Timeline, summary: &SwitchSummary, outcome: &str) -> String {
    let nodes = timeline.names().len() - summary.lost.len();
    let step = timeline.steps().get(summary.step);
    let name = step.map_or("", |step| step.name.as_str());
    let at = write_moment(summary.at);
    let head = format!("{:>4}  +{at:<9} {name}", summary.number);
    if summary.failed.len() == nodes {
        return format!("{head}: FAILED on all nodes: {}", summary.failed[0].1);
    }
    let mut text = head + outcome;
    if let Some((_, why)) = summary.failed.first() {
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "; FAILED on {} of {nodes} nodes: {why}",
            summary.failed.len()
        );
    }
    if !summary.lost.is_empty() {
        let names: Vec<&str> = summary
            .lost
            .iter()
            .map(|node| name_of(timeline.names(), *node))
            .collect();
        let _ = write!(text, "; unreachable: {}", names.join(", "));
    }
    text
}

fn name_of(names: &[NodeName], node: NodeIndex) -> &str {
    names.get(node).map_or("?", NodeName::as_str)
}

/// Formats a span in milliseconds, with fewer decimals for larger values.
pub(super) fn millis(span: Span) -> String {
    let ms = span.as_millis_f64();
    match ms {
        _ if ms >= 100.0 => format!("{ms:.0} ms"),
        _ if ms >= 1.0 => format!("{ms:.1} ms"),
        _ => format!("{ms:.3} ms"),
    }
}

/// The switches of a replay, summarized in constant memory.
#[derive(Debug, Default)]
pub struct SwitchTotals {
    count: usize,
    failed: usize,
    skew: Span,
    late: Span,
    /// The number of the switch, the node and the reason of the earliest failures.
    failures: Vec<(u64, NodeIndex, String)>,
}

impl SwitchTotals {
    pub fn add(&mut self, summary: &SwitchSummary) {
        self.count += 1;
        self.failed += usize::from(!summary.failed.is_empty());
        self.skew = self.skew.max(summary.skew);
        self.late = self.late.max(summary.late);
        let room = MAX_NOTES - self.failures.len();
        for (node, why) in summary.failed.iter().take(room) {
            self.failures.push((summary.number, *node, why.clone()));
        }
    }

    pub fn has_failures(&self) -> bool {
        self.failed > 0
    }
}

/// Summarizes all step switches of a replay, with notes on failures, suspensions and lost nodes.
/// `record` need not list the switches, which `totals` sum up.
pub fn totals_lines(
    names: &[NodeName],
    record: &ReplayRecord,
    totals: &SwitchTotals,
) -> Vec<Message> {
    let SwitchTotals { skew, late, .. } = *totals;
    let failed = match totals.failed {
        0 => "none failed".to_owned(),
        failed => format!("{} FAILED", thousands(failed)),
    };
    let mut lines = vec![Message::result(format!(
        "{} on {}: nodes switched within {} of each other, at most {} late, {failed}",
        switches(totals.count),
        counted(names.len(), "node"),
        millis(skew),
        millis(late),
    ))];
    if skew > MAX_SKEW {
        lines.push(Message::warning(format!(
            "nodes applied the same step up to {} apart; at most {MAX_SKEW} is expected",
            millis(skew)
        )));
    }
    for (number, node, why) in &totals.failures {
        let node = name_of(names, *node);
        lines.push(Message::note(format!(
            "step change {number} failed on node `{node}`: {why}"
        )));
    }
    let gaps = (0..)
        .zip(&record.gaps)
        .flat_map(|(node, gaps)| gaps.iter().map(move |gap| (node, gap)));
    for (node, gap) in gaps.take(MAX_NOTES) {
        lines.push(Message::note(format!(
            "node `{}`: {}",
            name_of(names, node),
            gap_text(gap)
        )));
    }
    for (node, LostNode { at, why }) in &record.lost {
        let name = name_of(names, *node);
        lines.push(Message::note(format!(
            "node `{name}` was lost at +{}, so it is unknown whether it applied later steps: {}",
            write_moment(*at),
            OneLine(why)
        )));
    }
    lines
}

/// Formats a count of switches: `1 switch`, `2 switches`.
fn switches(count: usize) -> String {
    let noun = if count == 1 { "switch" } else { "switches" };
    format!("{} {noun}", thousands(count))
}

/// Describes a period in which a node's replay was suspended.
pub fn gap_text(gap: &ReplayGap) -> String {
    let at = rfc3339(gap.from_ns);
    let why = OneLine(&gap.why);
    match gap.until_ns {
        Some(until) => {
            let lasted = millis(Span::from_nanos(until.saturating_sub(gap.from_ns)));
            format!("the agent restarted at {at} ({why}); packets were not delayed for {lasted}")
        }
        None => format!(
            "the agent stopped at {at} ({why}); packets are not delayed until it restarts and \
             resumes the replay"
        ),
    }
}

/// Formats nanoseconds since the Unix epoch as an RFC 3339 timestamp with milliseconds.
pub fn rfc3339(ns: u64) -> String {
    format!("{:.3}", timestamp(Duration::from_nanos(ns)))
}

/// Formats a replay as JSON: steps, switches, each node's timestamps and gaps, lost nodes, and any
/// early end.
pub fn replay_json(timeline: &Timeline, record: &ReplayRecord, results: Option<&Value>) -> String {
    let names = timeline.names();
    let steps = timeline
        .steps()
        .iter()
        .map(|step| json!({ "at_ms": step.at.as_millis_f64(), "name": step.name }));
    let mut lost = BTreeMap::new();
    for (node, LostNode { at, why }) in &record.lost {
        let entry = json!({ "at_ms": at.as_millis_f64(), "why": OneLine(why).to_string() });
        lost.insert(name_of(names, *node), entry);
    }
    let switches = record.switches.iter().map(|summary| {
        let failed = summary
            .failed
            .iter()
            .map(|(node, why)| json!({ "node": names.get(*node), "error": why }));
        json!({
            "number": summary.number,
            "step": summary.step,
            "at_ms": summary.at.as_millis_f64(),
            "late_ms": summary.late.as_millis_f64(),
            "took_ms": summary.took.as_millis_f64(),
            "skew_ms": summary.skew.as_millis_f64(),
            "writes": summary.operations,
            "failed": failed.collect::<Vec<_>>(),
            "lost": summary.lost.iter().map(|node| name_of(names, *node)).collect::<Vec<_>>(),
        })
    });
    json(&json!({
        "format": longhaul_core::formats::REPLAY,
        "nodes": names,
        "start_unix_ns": record.start_ns,
        "starts_unix_ns": record.starts_ns,
        "steps": steps.collect::<Vec<_>>(),
        "switches": switches.collect::<Vec<_>>(),
        "stamps": record.stamps,
        "gaps": record.gaps,
        "lost": lost,
        "cut_short_ms": record.cut_short.map(Span::as_millis_f64),
        "results": results,
    }))
}

/// Formats a timeline's steps as a table.
pub fn plan_table(timeline: &Timeline) -> String {
    table_of(timeline, changes(timeline))
}

/// Like [`plan_table`], but compares the first step with the row-major impairments in `before`.
pub fn plan_table_from(timeline: &Timeline, before: &[Impairment]) -> String {
    table_of(timeline, changes_from(timeline, before))
}

fn table_of(timeline: &Timeline, changes: impl Iterator<Item = StepChange>) -> String {
    let count = timeline.steps().len();
    let mut table = empty_table();
    table.set_header([
        "step",
        "at",
        "name",
        "paths\nchanged",
        "longer",
        "shorter",
        "median\nchange ms",
        "largest change",
        "delays\nms",
    ]);
    let names = timeline.names();
    for (index, change) in changes.enumerate().take(MAX_SHOWN_STEPS) {
        let step = &timeline.steps()[index % count];
        let (number, at) = if index < count {
            (index + 1, format!("+{}", write_moment(step.at)))
        } else {
            (1, "again".to_owned())
        };
        let what = [number.to_string(), at, step.name.clone()];
        table.add_row(what.into_iter().chain(change_cells(names, &change)));
    }
    align(&mut table, |column| [0, 3, 4, 5, 6].contains(&column));
    let mut text = table.trim_fmt() + "\n";
    let all = count + usize::from(timeline.begins_again());
    if all > MAX_SHOWN_STEPS {
        let more = counted(all - MAX_SHOWN_STEPS, "step");
        let _ = writeln!(text, "and {more} more");
    }
    if timeline.has_more_than_paths() {
        text += "note: these values apply to pings between the addresses of the nodes\n";
    }
    text
}

fn change_cells(names: &[NodeName], change: &StepChange) -> [String; 6] {
    let largest = change.largest.map(|(by, from, to)| {
        let from = name_of(names, from);
        let to = name_of(names, to);
        format!("{:+.3} ms {from} → {to}", by.as_millis_f64())
    });
    let median = change
        .median_ns
        .map(|ns| format!("{:.3}", Span::from_nanos(ns).as_millis_f64()));
    let (min, max) = change.range;
    [
        change.changed.to_string(),
        change.longer.to_string(),
        change.shorter.to_string(),
        median.unwrap_or("-".to_owned()),
        largest.unwrap_or("-".to_owned()),
        format!("{}–{}", min.as_millis_f64(), max.as_millis_f64()),
    ]
}

/// Summarizes a timeline's steps, nodes and duration in one line.
pub fn plan_line(timeline: &Timeline) -> String {
    let steps = counted(timeline.steps().len(), "step");
    let nodes = counted(timeline.names().len(), "node");
    match timeline.end() {
        Some(end) => {
            let switches = switches(timeline.switches().count());
            let end = write_moment(end);
            format!("{steps} for {nodes}, {switches} until +{end}")
        }
        None => format!(
            "{steps} for {nodes}, repeated every {}",
            write_moment(timeline.pace().length.unwrap_or_default())
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_network::timeline::{RepeatCount, ReplaySchedule};

    fn network(delays: [u64; 4]) -> Vec<Impairment> {
        delays
            .map(|ms| Impairment::delay(Delay::from_millis(ms)))
            .to_vec()
    }

    fn timeline() -> Timeline {
        let networks = [
            (0, "light.csv", [0, 10, 20, 0]),
            (600_000, "heavy.csv", [0, 4, 21, 0]),
        ];
        let networks = networks
            .map(|(at, name, delays)| (Span::from_millis(at), name.to_owned(), network(delays)));
        let names = vec![NodeName::numbered(1), NodeName::numbered(2)];
        let once = Timeline::from_networks(names, networks).unwrap();
        once.paced(ReplaySchedule {
            length: Some(Span::from_millis(1_200_000)),
            repeat: RepeatCount::Times(2),
            until: None,
        })
        .unwrap()
    }

    #[test]
    fn plan_table_matches_snapshot() {
        insta::assert_snapshot!(plan_table(&timeline()), @r"
        step  at     name         paths  longer  shorter     median  largest change      delays
                                changed                   change ms                      ms
        ────────────────────────────────────────────────────────────────────────────────────────
           1  +0s    light.csv        2       2        0     10.000  +20.000 ms n2 → n1  10–20
           2  +10m   heavy.csv        2       1        1      1.000  -6.000 ms n1 → n2   4–21
           1  again  light.csv        2       1        1      1.000  +6.000 ms n1 → n2   10–20
        ");
        let line = "2 steps for 2 nodes, 4 switches until +40m";
        assert_eq!(plan_line(&timeline()), line);
    }

    fn stamp(begun: u64, done: u64, operations: usize) -> SwitchRecord {
        SwitchRecord {
            number: 2,
            step: 1,
            planned_ns: 600_000_005_000,
            begun_ns: 600_000_005_000 + begun,
            done_ns: 600_000_005_000 + done,
            operations,
            error: None,
        }
    }

    fn with_clock_behind(mut stamp: SwitchRecord) -> SwitchRecord {
        for instant in [
            &mut stamp.planned_ns,
            &mut stamp.begun_ns,
            &mut stamp.done_ns,
        ] {
            *instant -= 300_000_000_000;
        }
        stamp
    }

    #[test]
    fn switch_summary_aggregates_timestamps_of_all_nodes() {
        // The second node's clock is an hour behind, which makes no difference.
        let first = stamp(70_000, 400_000, 2);
        let other = with_clock_behind(stamp(90_000, 1_600_000, 3));
        let switch = StepSwitch {
            number: 2,
            at: Span::from_millis(600_000),
            step: 1,
        };
        let replayed = |other| ReplayRecord {
            stamps: vec![vec![first.clone()], vec![other]],
            ..ReplayRecord::default()
        };
        let summary = switch_summary(switch, &replayed(other.clone())).unwrap();
        assert_eq!(
            switch_line(&timeline(), &summary),
            "   2  +10m       heavy.csv: 5 updates, nodes switched within 1.2 ms of each other, 0.090 ms late, took 1.5 ms"
        );
        let failed = SwitchRecord {
            error: Some("bad luck".to_owned()),
            ..other
        };
        let summary = switch_summary(switch, &replayed(failed)).unwrap();
        let line = switch_line(&timeline(), &summary);
        assert!(line.ends_with("took 0.330 ms; FAILED on 1 of 2 nodes: bad luck"));
        let names = timeline().names().to_vec();
        let gap = ReplayGap {
            why: "the worker was killed by SIGKILL".to_owned(),
            from_ns: 1_500_000_000,
            until_ns: Some(1_590_000_000),
        };
        let lost = LostNode {
            at: Span::from_millis(700_000),
            why: "ssh: no route".to_owned(),
        };
        let mut totals = SwitchTotals::default();
        totals.add(&summary);
        let all = ReplayRecord {
            gaps: vec![vec![], vec![gap]],
            lost: BTreeMap::from([(1, lost.clone())]),
            ..ReplayRecord::default()
        };
        assert_eq!(
            longhaul_core::message::texts(totals_lines(&names, &all, &totals)),
            [
                "1 switch on 2 nodes: nodes switched within 0.000 ms of each other, at most 0.070 ms late, 1 FAILED",
                "note: step change 2 failed on node `n2`: bad luck",
                "note: node `n2`: the agent restarted at 1970-01-01T00:00:01.500Z (the worker was killed by SIGKILL); \
                 packets were not delayed for 90.0 ms",
                "note: node `n2` was lost at +11m40s, so it is unknown whether it applied later steps: ssh: no route"
            ]
        );
        let mut without = ReplayRecord {
            stamps: vec![vec![first.clone()], vec![]],
            lost: BTreeMap::from([(1, lost)]),
            ..ReplayRecord::default()
        };
        let summary = switch_summary(switch, &without).unwrap();
        assert!(switch_line(&timeline(), &summary).ends_with("took 0.330 ms; unreachable: n2"));
        without.switches.push(summary);
        let json = replay_json(&timeline(), &without, None);
        let json: Value = longhaul_core::json::from_str(&json).unwrap();
        assert_eq!(json["switches"][0]["lost"], json!(["n2"]));
        assert_eq!(json["lost"]["n2"]["why"], "ssh: no route");
        assert_eq!(switch_summary(switch, &ReplayRecord::default()), None);
    }
}
