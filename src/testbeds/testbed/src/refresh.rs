//! The result of a refresh, and the news in it since the previous one. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::Connectivity;
use crate::port::TestbedIdentity;
use crate::transaction::RuleEditOutcome;
use longhaul_core::message::{Message, Role};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{NameScope, NetworkChanges};

#[derive(Debug)]
pub struct RefreshOutcome {
    pub identity: TestbedIdentity,
    pub nodes: BTreeMap<NodeName, RefreshedNode>,
    /// The kind of cause for which each node may be missed.
    pub connectivity: BTreeMap<NodeName, Connectivity>,
    /// The end of the delays on the nodes that are served.
    pub until: Option<SystemTime>,
    pub operations: usize,
    pub changes: NetworkChanges,
    pub notes: Vec<String>,
}

/// The effect of a refresh on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RefreshedNode {
    Kept,
    /// The node had no delays.
    Restored,
    /// The node has addresses that its peers did not delay.
    Readdressed,
    /// The node is not served, for this reason.
    Missed(String),
}

impl RefreshOutcome {
    /// `scope` is that of the testbed.
    pub fn new(identity: TestbedIdentity, edit: &RuleEditOutcome, scope: NameScope) -> Self {
        let state = |name| match edit.missed.get(name) {
            Some(why) => RefreshedNode::Missed(why.clone()),
            None if edit.undelayed.contains(name) => RefreshedNode::Restored,
            None if edit.readdressed.contains(name) => RefreshedNode::Readdressed,
            None => RefreshedNode::Kept,
        };
        let names = edit.nodes.iter().map(|node| &node.name);
        Self {
            identity,
            nodes: names.map(|name| (name.clone(), state(name))).collect(),
            connectivity: BTreeMap::new(),
            until: None,
            operations: edit.operations,
            changes: edit.changes(scope),
            notes: edit
                .notes
                .iter()
                .chain(&edit.backend_note)
                .cloned()
                .collect(),
        }
    }

    /// Records that these nodes are not served, each with the reason.
    pub fn miss(&mut self, nodes: impl IntoIterator<Item = (NodeName, String)>) {
        let missed = nodes.into_iter();
        self.nodes
            .extend(missed.map(|(name, why)| (name, RefreshedNode::Missed(why))));
    }

    pub fn until_text(&self) -> Option<String> {
        Some(humantime::format_rfc3339_seconds(self.until?).to_string())
    }

    /// Returns the last line of a refresh with the delays of `source`.
    pub fn verdict(&self, source: &str) -> Message {
        let testbed = &self.identity;
        let count = self.nodes.len();
        let served = count - self.missed().count();
        let end = (self.until_text()).map_or_default(|until| format!(", until {until}"));
        Message::verdict(if served == count {
            format!("refreshed {testbed}: {source}{end}")
        } else if served == 0 {
            format!("FAIL: no {} of {testbed} was refreshed", testbed.noun)
        } else {
            format!(
                "FAIL: refreshed only {served} of {count} {}s of {testbed}: {source}{end}",
                testbed.noun
            )
        })
    }

    /// Returns the nodes that are not served, each with the reason.
    pub fn missed(&self) -> impl Iterator<Item = (&NodeName, &str)> {
        self.nodes.iter().filter_map(|(name, state)| match state {
            RefreshedNode::Missed(why) => Some((name, why.as_str())),
            _ => None,
        })
    }
}

/// The state of a testbed after the previous refresh.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RefreshHistory {
    served: BTreeSet<NodeName>,
    lost: BTreeSet<NodeName>,
    /// The kind of cause for which each node was lost.
    causes: BTreeMap<NodeName, Connectivity>,
    /// True if another command has kept a refresh from beginning, since the last complete one.
    was_blocked: bool,
    /// The error in the input of the previous refresh.
    input_error: Option<String>,
}

impl RefreshHistory {
    /// Records a refresh that could not begin. Returns a line unless the previous one could not
    /// either, or in any case if it `repeats_losses`.
    pub fn record_obstacle(&mut self, why: &str, repeats_losses: bool) -> Option<Message> {
        let is_news =
            !std::mem::replace(&mut self.was_blocked, true) | self.input_error.take().is_some();
        (is_news || repeats_losses).then(|| not_refreshed(why))
    }

    /// Like [`record_obstacle`](Self::record_obstacle), for an error in a file. Another error is
    /// news again.
    pub fn record_input_error(&mut self, why: &str, repeats_losses: bool) -> Option<Message> {
        let is_news = self
            .input_error
            .replace(why.to_owned())
            .is_none_or(|earlier| earlier != why);
        (is_news || repeats_losses).then(|| not_refreshed(why))
    }

    /// Records a refresh. Returns a line for each node that is lost, back, or lost for another kind
    /// of cause, and also for the others that are still lost if it `repeats_losses`.
    pub fn record(&mut self, outcome: &RefreshOutcome, repeats_losses: bool) -> Vec<Message> {
        let earlier = std::mem::take(self);
        let testbed = &outcome.identity;
        let mut news = Vec::new();
        if earlier.was_blocked || earlier.input_error.is_some() {
            news.push(news_line(format!("{testbed} is refreshed again")));
        }

        for (name, state) in &outcome.nodes {
            let was_lost = earlier.lost.contains(name);
            // The command that blocked the refresh has usually cleared the nodes.
            let was_served = earlier.served.contains(name) && !earlier.was_blocked;
            let cause = outcome.connectivity.get(name).copied().unwrap_or_default();
            let has_new_cause = earlier
                .causes
                .get(name)
                .is_some_and(|known| *known != cause);
            let line = |label: &str, rest: &str| format!("{label}: `{name}` of {testbed}{rest}");
            news.extend(match state {
                RefreshedNode::Missed(why) => (!was_lost || has_new_cause || repeats_losses)
                    .then(|| Message::failure(line("lost", &format!(": {}", OneLine(why))))),
                _ if was_lost => Some(news_line(line("back", " has its delays"))),
                RefreshedNode::Restored if was_served => {
                    Some(news_line(line("back", " had lost its delays")))
                }
                RefreshedNode::Readdressed => {
                    Some(news_line(line("back", " has other addresses now")))
                }
                RefreshedNode::Restored | RefreshedNode::Kept => None,
            });

            if matches!(state, RefreshedNode::Missed(_)) {
                self.lost.insert(name.clone());
                self.causes.insert(name.clone(), cause);
            } else {
                self.served.insert(name.clone());
            }
        }

        let gone = earlier
            .lost
            .iter()
            .filter(|name| !outcome.nodes.contains_key(name));
        news.extend(gone.map(|name| news_line(format!("gone: `{name}` has left {testbed}"))));
        news
    }
}

fn not_refreshed(why: &str) -> Message {
    Message::failure(format!("not refreshed: {}", OneLine(why)))
}

/// Returns good news in the role of the bad, so that `--quiet` prints both.
fn news_line(text: String) -> Message {
    Message::new(Role::Failure, text)
}

#[cfg(test)]
mod tests {
    use super::RefreshedNode::{Kept, Missed, Readdressed, Restored};
    use super::*;
    use longhaul_core::message::texts;

    fn outcome(states: &[RefreshedNode]) -> RefreshOutcome {
        RefreshOutcome {
            identity: TestbedIdentity {
                kind: "testbed",
                name: "edge".to_owned(),
                option: "--hosts …",
                noun: "host",
            },
            nodes: (1..).map(NodeName::numbered).zip(states.to_vec()).collect(),
            connectivity: BTreeMap::new(),
            until: None,
            operations: 0,
            changes: NetworkChanges::default(),
            notes: Vec::new(),
        }
    }

    #[test]
    fn each_loss_and_return_is_news_once() {
        let down = |why: &str| Missed(why.to_owned());
        let mut history = RefreshHistory::default();
        for (states, expected) in [
            (
                vec![Restored, down("timeout")],
                "lost: `n2` of testbed `edge`: timeout",
            ),
            (vec![Kept, down("no route")], ""),
            (
                vec![Kept, Restored],
                "back: `n2` of testbed `edge` has its delays",
            ),
            (vec![Kept, Kept, Restored], ""),
            (
                vec![Restored, Kept],
                "back: `n1` of testbed `edge` had lost its delays",
            ),
            (
                vec![Kept, Readdressed],
                "back: `n2` of testbed `edge` has other addresses now",
            ),
            (
                vec![Kept, down("refused")],
                "lost: `n2` of testbed `edge`: refused",
            ),
            (vec![Kept], "gone: `n2` has left testbed `edge`"),
            (vec![Kept], ""),
        ] {
            let news = texts(history.record(&outcome(&states), false));
            assert_eq!(news.join("\n"), expected, "{states:?}");
        }
    }

    #[test]
    fn loss_is_news_again_for_another_kind_of_cause() {
        use Connectivity::{Down, Lost, Refused};
        let mut history = RefreshHistory::default();
        let lines = [Down, Down, Refused, Lost, Lost].map(|cause| {
            let mut outcome = outcome(&[Missed("why".to_owned())]);
            outcome.connectivity.insert(NodeName::numbered(1), cause);
            history.record(&outcome, false).len()
        });
        assert_eq!(lines, [1, 0, 1, 1, 0]);
    }

    #[test]
    fn obstacle_is_news_once_and_keeps_the_lost_nodes() {
        let lost = Missed("timeout".to_owned());
        let mut history = RefreshHistory::default();
        history.record(&outcome(&[Kept, lost.clone()]), false);

        assert!(history.record_obstacle("held", false).is_some());
        assert!(history.record_obstacle("held", false).is_none());
        assert!(history.record_obstacle("held", true).is_some());

        let news = history.record(&outcome(&[Restored, lost]), false);
        assert_eq!(texts(news), ["testbed `edge` is refreshed again"]);
    }
}
