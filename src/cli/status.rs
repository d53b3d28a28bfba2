//! `longhaul status`: shows the desired and actual state of every node, and their differences.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::kube::{KubeMatrixArgs, without_address};
use super::output_formatting::json_instead;
use super::status_links::LinkStatus;
use super::status_members::MemberNotes;
use super::status_table::{closing, differs, table};
use super::testbed_selection::TestbedSelectionArgs;
use super::{hold, override_lines, partition};
use longhaul_agent::protocol::{NodeStatus, ReplayPhase, ReplayProgress};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, labelled};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::Node;
use longhaul_network::intended::{NameScope, PathOverride, Rules};
use longhaul_report::replay::{gap_text, rfc3339};
use longhaul_shaping::RowPath;
use longhaul_testbed::lateness::LatenessReport;
use longhaul_testbed::port::{ConnectPurpose, ConnectedTestbed, NodeListing};
use longhaul_verify::judgement::{drops_note, link_lines};

/// Maximum number of `set` rules in the text. The output of `--json` lists all of them.
const SHOWN_RULES: usize = 12;
/// Maximum number of node names listed in one status message.
const SHOWN_NODES: usize = 5;

/// Show each node's delays, and any drift from the applied matrix.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul status
  longhaul status --name net --json
  longhaul status --hosts edge.yaml

Exit code: 0 every node has its intended delays, 1 some differ or their agents have exited, or a
program from the lab file has failed.")]
pub(super) struct StatusArgs {
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

fn add_rules(rules: &Rules, status: &mut Value) {
    status["partitions"] = json!(rules.partition_documents());
    status["rules"] = json!(rules.overrides());
    if rules.has_rejections() {
        status["rejections"] = rules.rejections().map(|rule| rule.document).collect();
    }
    if let Some(end) = rules.network_end() {
        status["until"] = json!(end.to_string());
    }
    if let Some(next) = rules.next_expiry() {
        status["next_expiry"] = json!(next.to_string());
        status["partition_rules"] = json!(rules.partition_list().collect::<Vec<_>>());
    }
}

pub(super) fn run(args: &StatusArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let selection = args.target.select(&KubeMatrixArgs::default())?;
    // Pods can move in a cluster that has no testbed to connect to.
    let activity = selection.activity();
    if !args.json.is_wanted() {
        output::print(out, activity.iter().cloned())?;
    }
    // With `--json`, report the connection error instead of printing prose.
    if !args.json.is_wanted()
        && let Some(report) = selection.kept_without_nodes()?
    {
        return Ok(yes_or_no(hold::print(&report, out)?));
    }
    let testbed = match selection.connect_to_holder()? {
        Some(target) => target,
        None => args
            .target
            .connect_for(&*selection, ConnectPurpose::Inspect)?,
    };
    print(args, testbed, &activity, out)
}

fn print(
    args: &StatusArgs,
    mut testbed: ConnectedTestbed,
    activity: &[String],
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let faults = testbed.evidence()?.map(|evidence| evidence.faults);
    let listing = testbed.list()?;
    let members = MemberNotes::read(&mut testbed, &listing)?;
    let NodeListing {
        nodes,
        mut statuses,
        status: survey,
    } = listing;
    for message in statuses
        .iter_mut()
        .filter_map(|status| status.as_mut().err())
    {
        *message = without_address(message).to_owned();
    }
    let nodes = nodes.as_slice();
    let rules = testbed.rules()?;
    let mut set_paths = set_paths(&testbed.scope(), &rules, &statuses);
    set_paths.retain(override_lines::is_visible);
    let topology = LinkStatus::read(&testbed, &statuses)?;
    let reachable: Vec<NodeStatus> = statuses.iter().flatten().cloned().collect();
    let lateness = LatenessReport::from_statuses(&reachable);
    let overdue = super::timed_change::overdue_line(&rules, &reachable);
    let problem = other_problem(survey.has_failed, overdue.is_some());
    let is_healthy = !statuses.iter().any(differs) && problem.is_none();
    let code = yes_or_no(is_healthy);
    if json_instead(&args.json, out, formats::STATUS, || {
        let all: serde_json::Map<String, Value> = nodes
            .iter()
            .zip(&statuses)
            .map(|(node, status)| (node.name.to_string(), document(status, nodes)))
            .collect();
        let set: Vec<Value> = set_paths
            .iter()
            .map(|path| override_lines::document(path, nodes))
            .collect();
        let downlinks: Vec<Value> = set_downlinks(nodes, &statuses)
            .iter()
            .map(override_lines::DownlinkOverride::document)
            .collect();
        let mut status = json!({ testbed.identity.kind: testbed.identity.name, "nodes": all, "set_by_hand": set, "downlinks_set_by_hand": downlinks });
        status["lateness"] = lateness.document();
        add_rules(&rules, &mut status);
        topology.add_to(&mut status);
        members.add_to(&mut status);
        if let Some(faults) = &faults {
            status["faults"] = json!(faults);
        }
        if !activity.is_empty() {
            status["activity"] = json!(activity);
        }
        status
    })? {
        return Ok(code);
    }

    let mut messages = vec![Message::result(table(nodes, &statuses))];
    messages.extend(lateness.note());
    let mut lines = Vec::from_iter(drops_note(&reachable));
    let known = nodes.iter().zip(&statuses);
    lines.extend(link_lines(
        known.filter_map(|(node, status)| Some((node, status.as_ref().ok()?))),
    ));
    lines.extend(topology.lines());
    lines.extend(replay_lines(nodes, &statuses));
    lines.extend(set_lines(
        &rules,
        &topology.changed,
        &set_paths,
        nodes,
        &statuses,
    ));
    lines.extend(partition::lines(&rules));
    lines.extend(
        faults
            .iter()
            .flatten()
            .filter(|fault| fault.is_active)
            .map(|fault| format!("so far, {fault}")),
    );
    let confined = rules.confinement_notes(&testbed.scope()).into_iter();
    lines.extend(confined.map(|note| format!("note: {note}")));
    lines.extend(members.lines(nodes.len()).chain(overdue));
    lines.extend(survey.kept);
    lines.extend(
        rules
            .network_end()
            .map(|end| format!("the delays end at {end}")),
    );
    let rows: Vec<_> = reachable.into_iter().map(|status| status.row).collect();
    lines.extend(testbed.notes(&rows));
    messages.extend(labelled(lines).chain(labelled(survey.notes)));
    messages.extend(closing(&testbed.identity, &statuses, problem));
    output::summarize(out, is_healthy, messages)?;
    Ok(code)
}

const fn other_problem(has_failed: bool, is_overdue: bool) -> Option<&'static str> {
    if has_failed {
        Some("a program or cluster object has failed")
    } else if is_overdue {
        Some("a rule has not ended on time")
    } else {
        None
    }
}

/// Lists what `longhaul set` has overridden, and its rules, under a heading. A rule that makes no
/// difference now may still override a later step of a replay.
fn set_lines(
    rules: &Rules,
    changed: &[override_lines::LinkOverride],
    paths: &[PathOverride],
    nodes: &[Node],
    statuses: &[Result<NodeStatus, String>],
) -> Vec<String> {
    let mut lines: Vec<String> = changed
        .iter()
        .map(override_lines::LinkOverride::line)
        .collect();
    lines.extend(override_lines::lines(paths, nodes));
    lines.extend(
        set_downlinks(nodes, statuses)
            .iter()
            .map(override_lines::DownlinkOverride::line),
    );
    let overrides = rules.overrides();
    if !overrides.is_empty() && !output::is_verbose() {
        // The rules say the same in fewer lines.
        lines.clear();
    }

    // Every end is shown.
    let shown = if rules.next_expiry().is_some() {
        overrides.len()
    } else {
        SHOWN_RULES
    };
    lines.extend(
        overrides
            .iter()
            .take(shown)
            .map(|rule| format!("rule: {rule}")),
    );
    if overrides.len() > shown {
        lines.push(format!("and {} more rules", overrides.len() - shown));
    }
    if !lines.is_empty() {
        lines.insert(
            0,
            "manual overrides, until `longhaul set --clear`:".to_owned(),
        );
    }
    lines
}

fn set_downlinks(
    nodes: &[Node],
    statuses: &[Result<NodeStatus, String>],
) -> Vec<override_lines::DownlinkOverride> {
    nodes
        .iter()
        .zip(statuses)
        .filter_map(|(node, status)| {
            let row = &status.as_ref().ok()?.row;
            override_lines::DownlinkOverride::between(node, row.as_applied(), row)
        })
        .collect()
}

/// Returns the paths of all nodes that were overridden with `longhaul set`.
fn set_paths(
    scope: &NameScope,
    rules: &Rules,
    statuses: &[Result<NodeStatus, String>],
) -> Vec<PathOverride> {
    let uncut = rules
        .partitions()
        .next()
        .map(|_| rules.without_partitions());
    statuses
        .iter()
        .enumerate()
        .filter_map(|(from, status)| Some((from, status.as_ref().ok()?)))
        .flat_map(|(from, status)| match &uncut {
            Some(rules) => rules
                .row(scope, from, &status.row)
                .set_paths(&scope.nodes, from),
            None => status.row.set_paths(&scope.nodes, from),
        })
        .collect()
}

/// Returns the status of one node as JSON, with delays in milliseconds and receivers by name.
fn document(status: &Result<NodeStatus, String>, nodes: &[Node]) -> Value {
    match status {
        Err(message) => json!({ "error": message }),
        Ok(status) => json!({
            "backend": status.backend,
            "paths": status.row.paths.iter().map(|path| path_document(path, nodes)).collect::<Vec<_>>(),
            "downlink": status.row.downlink.as_ref().map(|downlink| downlink.link.to_string()),
            "exclusions": status.row.exclusions,
            "differences": status.differences,
            "restarts": status.restarts,
            "traffic": status.traffic,
            "lateness": LatenessReport::from_statuses([status]).document(),
            "replay": status.replay.as_ref().map(replay_document),
        }),
    }
}

/// Returns the progress of a replay as JSON. Steps and switches are numbered from 1, and times use
/// the node's clock.
fn replay_document(replay: &ReplayProgress) -> Value {
    json!({
        "timeline": replay.name,
        "phase": replay.phase,
        "step": replay.last.as_ref().map(|last| last.step + 1),
        "steps": replay.steps,
        "what": replay.last.as_ref().map(|_| &replay.step),
        "switch": replay.last.as_ref().map(|last| last.number),
        "since": replay.last.as_ref().map(|last| rfc3339(last.done_ns)),
        "next_switch": replay.next_ns.map(rfc3339),
        "failed": replay.failed,
        "gaps": replay.gaps,
    })
}

/// Describes the replay progress of all nodes. Nodes with the same progress share a line, which
/// uses the first node's clock.
fn replay_lines(nodes: &[Node], statuses: &[Result<NodeStatus, String>]) -> Vec<String> {
    let mut groups: Vec<(&ReplayProgress, Vec<&str>)> = vec![];
    let mut gaps = Vec::new();
    for (node, status) in nodes.iter().zip(statuses) {
        let Ok(NodeStatus {
            replay: Some(replay),
            ..
        }) = status
        else {
            continue;
        };
        match groups
            .iter_mut()
            .find(|(known, _)| has_same_progress(known, replay))
        {
            Some((_, names)) => names.push(node.name.as_str()),
            None => groups.push((replay, vec![node.name.as_str()])),
        }
        if let Some(gap) = replay.gaps.last() {
            gaps.push(format!("note: node `{}`: {}", node.name, gap_text(gap)));
        }
    }
    let mut lines = Vec::new();
    for (replay, names) in groups {
        let some = if names.len() == nodes.len() {
            String::new()
        } else {
            format!(" on {}", first_names(&names))
        };
        lines.push(format!("replay{some} {}", replay_text(replay)));
    }
    lines.extend(gaps);
    lines
}

fn has_same_progress(a: &ReplayProgress, b: &ReplayProgress) -> bool {
    a.name == b.name && a.phase == b.phase && last_switch(a) == last_switch(b)
}

fn last_switch(replay: &ReplayProgress) -> Option<u64> {
    replay.last.as_ref().map(|last| last.number)
}

fn first_names(names: &[&str]) -> String {
    let shown = names[..names.len().min(SHOWN_NODES)].join(", ");
    match names.len().saturating_sub(SHOWN_NODES) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn replay_text(replay: &ReplayProgress) -> String {
    let phase = match replay.phase {
        ReplayPhase::None | ReplayPhase::Armed | ReplayPhase::Running => "is running",
        ReplayPhase::Finished => "has finished",
        ReplayPhase::Stopped => "was stopped",
    };
    let steps = replay.steps;
    let at = match &replay.last {
        Some(last) => {
            let step = last.step + 1;
            let number = last.number;
            let name = OneLine(&replay.step);
            let since = rfc3339(last.done_ns);
            format!("step {step} of {steps} ({name}, switch {number}) since {since}")
        }
        None => format!("0 of {steps} steps applied"),
    };
    let next = replay.next_ns.map_or(String::new(), |next| {
        format!(", next switch at {}", rfc3339(next))
    });
    let failed = match replay.failed {
        0 => String::new(),
        count => format!("; {count} switches failed"),
    };
    format!("`{}` {phase}: {at}{next}{failed}", OneLine(&replay.name))
}

fn path_document(path: &RowPath, nodes: &[Node]) -> Value {
    let receiver = nodes
        .iter()
        .find(|node| RowPath::to(&node.prefixes(), path.impairment.clone()) == *path)
        .map(|node| node.name.to_string());
    json!({
        "to": receiver,
        "prefixes": path.selectors,
        "delay_ms": path.impairment.delay.as_millis_f64(),
        "does": path.impairment.to_string(),
        "impairment": path.impairment,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_network::timeline::SwitchRecord;

    #[test]
    fn shows_replay_step_and_next_switch() {
        let last = SwitchRecord {
            number: 5,
            step: 1,
            done_ns: 1_000_000_000,
            ..SwitchRecord::default()
        };
        let running = ReplayProgress {
            name: "day\n.yaml".to_owned(),
            phase: ReplayPhase::Running,
            steps: 3,
            last: Some(last),
            step: "high.csv".to_owned(),
            next_ns: Some(2_500_000_000),
            failed: 0,
            gaps: vec![],
        };
        let over = ReplayProgress {
            phase: ReplayPhase::Finished,
            next_ns: None,
            last: None,
            failed: 2,
            ..running.clone()
        };
        let nodes = [1, 2, 3].map(|number| Node {
            name: NodeName::numbered(number),
            ipv4: None,
            ipv6: None,
            networks: vec![],
        });
        let is_running = "`day\\n.yaml` is running: step 2 of 3 (high.csv, switch 5) since 1970-01-01T00:00:01.000Z, \
                          next switch at 1970-01-01T00:00:02.500Z";
        let is_over = "`day\\n.yaml` has finished: 0 of 3 steps applied; 2 switches failed";
        for (replays, expected) in [
            ([Some(&running); 3], vec![format!("replay {is_running}")]),
            (
                [Some(&running), None, Some(&over)],
                vec![
                    format!("replay on n1 {is_running}"),
                    format!("replay on n3 {is_over}"),
                ],
            ),
            ([None; 3], vec![]),
        ] {
            let statuses = replays.map(|replay| {
                Ok(NodeStatus {
                    replay: replay.cloned(),
                    ..NodeStatus::default()
                })
            });
            assert_eq!(replay_lines(&nodes, &statuses), expected);
        }
    }
}
