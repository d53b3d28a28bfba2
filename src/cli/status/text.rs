//! The text of `longhaul status`.

use super::report::StatusReport;
use super::table::{closing, table};
use crate::cli::{override_lines, partition};
use longhaul_agent::protocol::{NodeStatus, ReplayPhase, ReplayProgress};
use longhaul_console::output;
use longhaul_core::message::{Message, results};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::Node;
use longhaul_report::replay::{gap_text, rfc3339};
use longhaul_verify::judgement::{drops_note, link_lines};
use longhaul_verify::lacks_delays;

/// Maximum number of `set` rules in the text. The output of `--json` lists all of them.
const SHOWN_RULES: usize = 12;
/// Maximum number of node names listed in one status message.
const SHOWN_NODES: usize = 5;

impl StatusReport {
    /// Returns everything but the activity, which is printed even if no testbed can be reached.
    pub(super) fn messages(&self) -> Vec<Message> {
        let Self {
            nodes,
            statuses,
            rules,
            ..
        } = self;
        let mut messages = vec![Message::result(table(nodes, statuses))];
        messages.extend(self.lateness.warning());
        messages.extend(drops_note(&self.reachable));

        let known = nodes
            .iter()
            .zip(statuses)
            .filter_map(|(node, status)| Some((node, status.as_ref().ok()?)));
        messages.extend(results(link_lines(known)));
        messages.extend(self.links.lines());
        messages.extend(replay_lines(nodes, statuses));
        messages.extend(results(self.set_lines()));
        messages.extend(results(partition::lines(rules)));

        let active = self.faults.iter().flatten().filter(|fault| fault.is_active);
        messages.extend(results(active.map(|fault| format!("so far, {fault}"))));
        messages.extend(
            rules
                .confinement_notes(&self.scope)
                .into_iter()
                .map(Message::warning),
        );
        messages.extend(self.members.lines(nodes.len()));
        messages.extend(self.overdue.clone());
        messages.extend_from_slice(&self.survey.kept);
        messages.extend(results(
            rules
                .network_end()
                .map(|end| format!("the delays end at {end}")),
        ));
        messages.extend_from_slice(&self.traffic_notes);
        messages.extend_from_slice(&self.survey.notes);

        messages.extend(closing(
            &self.identity,
            statuses,
            !lacks_delays(&self.reachable),
            self.other_problem(),
        ));
        messages
    }

    /// Lists what `longhaul set` has overridden, and its rules, under a heading. A rule that makes
    /// no difference now may still override a later step of a replay.
    fn set_lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self
            .links
            .changed
            .iter()
            .map(override_lines::LinkOverride::line)
            .collect();
        lines.extend(override_lines::lines(&self.set_paths, &self.nodes));
        lines.extend(
            self.set_downlinks
                .iter()
                .map(override_lines::DownlinkOverride::line),
        );
        let overrides = self.rules.overrides();
        if !overrides.is_empty() && !output::is_verbose() {
            // The rules say the same in fewer lines.
            lines.clear();
        }

        // Every end is shown.
        let shown = if self.rules.next_expiry().is_some() {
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
}

/// Describes the replay progress of all nodes. Nodes with the same progress share a line, which
/// uses the first node's clock.
fn replay_lines(nodes: &[Node], statuses: &[Result<NodeStatus, String>]) -> Vec<Message> {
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
            gaps.push(Message::warning(format!(
                "node `{}`: {}",
                node.name,
                gap_text(gap)
            )));
        }
    }
    let mut lines = Vec::new();
    for (replay, names) in groups {
        let some = if names.len() == nodes.len() {
            String::new()
        } else {
            format!(" on {}", first_names(&names))
        };
        lines.push(Message::result(format!(
            "replay{some} {}",
            replay_text(replay)
        )));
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

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::message::texts;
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
            assert_eq!(texts(replay_lines(&nodes, &statuses)), expected);
        }
    }
}
