//! Explains why the probes to targets failed.

use std::collections::BTreeMap;

use longhaul_core::message::Message;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::{DelayComparison, Verdict};
use longhaul_testbed::Testbed;

pub(super) fn target_failures(testbed: &dyn Testbed) -> BTreeMap<NodeIndex, OutageCause> {
    (0..testbed.nodes().len())
        .filter_map(|node| Some((node, testbed.state(node).probe_failure?)))
        .collect()
}

/// Returns one line for each cause, with its targets. It is a note if their paths have passed.
pub(super) fn failure_lines(
    nodes: &[Node],
    failures: &BTreeMap<NodeIndex, OutageCause>,
    comparison: &DelayComparison,
) -> Vec<Message> {
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (&node, &cause) in failures {
        let mut paths = comparison.paths.iter();
        let has_failed = paths.any(|path| path.to == node && path.verdict == Verdict::Fail);
        let names = groups.entry((has_failed, cause)).or_default();
        names.push(nodes[node].name.as_str());
    }

    let lines = groups.into_iter().map(|((has_failed, cause), names)| {
        let names = names.join(", ");
        let why = cause.description();
        if has_failed {
            Message::failure(format!("failed: {names}: {why}; {}", cause.advice()))
        } else {
            Message::note(format!("{names}, for some probes: {why}"))
        }
    });
    lines.collect()
}
