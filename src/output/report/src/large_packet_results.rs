//! Formats, as text and JSON, the results of checking whether large packets get through each path.

use std::collections::BTreeSet;

use serde::Serialize;

use super::heat_map::{name_or_empty, node_name};
use super::number_format::{counted, thousands};
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_measure::{LargePacketResult, SendCounts};

/// Maximum number of paths listed per line.
const MAX_LISTED: usize = 5;

/// Describes the paths that drop large packets or could not be tested. Returns a single line if all
/// passed, and none if the check did not run.
pub(crate) fn large_messages(names: &[NodeName], large: &[LargePacketResult]) -> Vec<Message> {
    if large.is_empty() {
        return Vec::new();
    }
    let mut dropped = Vec::new();
    let mut untried = Vec::new();
    let mut senders = BTreeSet::new();
    for path in large {
        let [from, to] = [path.from, path.to].map(|node| OneLine(node_name(names, node)));
        let kinds: Vec<String> = path
            .dropped
            .iter()
            .map(|(kind, SendCounts { sent, lost })| format!("{lost} of {sent} {kind} lost"))
            .collect();
        if !kinds.is_empty() {
            dropped.push(format!("{from} → {to}: {}", kinds.join(", ")));
        }
        if path.tried && path.problems.is_empty() {
            senders.insert(path.from);
        } else {
            let why = path.problems.first().map_or("no answer", String::as_str);
            untried.push(format!("{from} → {to}: {}", OneLine(why)));
        }
    }
    let mut lines = Vec::new();
    if dropped.is_empty() && !senders.is_empty() {
        lines.push(Message::result(format!(
            "large packets: delivered from {} over TCP and UDP",
            counted(senders.len(), "node")
        )));
    }
    if !dropped.is_empty() {
        lines.push(Message::result(listed(
            "large packets do not get through",
            &dropped,
        )));
        lines.push(
            Message::result("an interface, tunnel or firewall drops large packets; check the MTU and the segmentation offloads (`ethtool -k`)"),
        );
    }
    if !untried.is_empty() {
        lines.push(Message::warning(listed(
            "large packets were not tested",
            &untried,
        )));
    }
    lines
}

fn listed(what: &str, all: &[String]) -> String {
    let shown = all[..all.len().min(MAX_LISTED)].join("; ");
    let more = match all.len().saturating_sub(MAX_LISTED) {
        0 => String::new(),
        more => format!("; and {} more", thousands(more)),
    };
    format!("{what}: {shown}{more}")
}

/// The JSON entry that reports whether large packets get through one path.
#[derive(Serialize)]
pub(super) struct LargePacketEntry<'a> {
    from: &'a str,
    to: &'a str,
    /// True if at least one kind of large packet could be tested on this path.
    tried: bool,
    /// The kinds of packets that were dropped.
    dropped: Vec<DroppedPacketsEntry>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    problems: &'a [String],
}

#[derive(Serialize)]
struct DroppedPacketsEntry {
    what: &'static str,
    #[serde(flatten)]
    packets: SendCounts,
}

impl<'a> LargePacketEntry<'a> {
    pub(super) fn new(names: &'a [NodeName], path: &'a LargePacketResult) -> Self {
        let dropped = path
            .dropped
            .iter()
            .map(|(what, packets)| DroppedPacketsEntry {
                what,
                packets: *packets,
            });
        Self {
            from: name_or_empty(names, path.from),
            to: name_or_empty(names, path.to),
            tried: path.tried,
            dropped: dropped.collect(),
            problems: &path.problems,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_fixtures::numbered;
    use longhaul_core::message::texts;

    #[test]
    fn lists_untested_paths_and_paths_that_drop_large_packets() {
        let good = LargePacketResult {
            from: 0,
            to: 1,
            dropped: vec![],
            tried: true,
            problems: vec![],
        };
        let bad = LargePacketResult {
            from: 1,
            dropped: vec![("TCP segments", SendCounts { sent: 46, lost: 23 })],
            ..good.clone()
        };
        let shut = LargePacketResult {
            from: 2,
            tried: false,
            problems: vec!["refused".to_owned()],
            ..good.clone()
        };
        let names = numbered(3);
        assert_eq!(texts(large_messages(&names, &[])), Vec::<String>::new());
        let fine = "large packets: delivered from 2 nodes over TCP and UDP";
        let other = LargePacketResult {
            from: 2,
            ..good.clone()
        };
        assert_eq!(
            texts(large_messages(&names, &[good.clone(), good.clone(), other])),
            [fine]
        );
        let lines = texts(large_messages(&names, &[good, bad, shut]));
        assert_eq!(
            lines[0],
            "large packets do not get through: n2 → n2: 23 of 46 TCP segments lost"
        );
        assert!(lines[1].contains("ethtool -k"), "{lines:?}");
        assert_eq!(
            lines[2],
            "warning: large packets were not tested: n3 → n2: refused"
        );
    }
}
