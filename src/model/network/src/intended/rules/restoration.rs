//! Rebuilds the rules of a host that has lost them, from the copies of its peers.
//!
//! Both ends of a path keep its rules. The host takes over the most complete copy, and then
//! corrects the rules between itself and each peer by that peer's own.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::node_selection::PathSelection;
use super::{Expiry, Rules};
use longhaul_core::topology::NodeName;

/// Identifies a refresh, so that `status` finds a host that has missed a new matrix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefreshStamp {
    pub time: Expiry,
    /// A hash of the impairments of all paths.
    pub matrix: u64,
}

/// A `set` rule, partition or rejection.
trait PathBound: Clone + PartialEq {
    fn paths(&self) -> &PathSelection;
    fn paths_mut(&mut self) -> &mut PathSelection;
}

impl PathBound for super::PathSetting {
    fn paths(&self) -> &PathSelection {
        &self.paths
    }

    fn paths_mut(&mut self) -> &mut PathSelection {
        &mut self.paths
    }
}

impl PathBound for super::ResolvedPartition {
    fn paths(&self) -> &PathSelection {
        &self.paths
    }

    fn paths_mut(&mut self) -> &mut PathSelection {
        &mut self.paths
    }
}

impl Rules {
    /// Replaces the copy of `holder` with the rules that its `peers` keep for it. Those of the
    /// `absent` peers follow through [`adopt_pair`](Self::adopt_pair).
    ///
    /// Without any peer, the network begins anew at the time `now`. The hosts may have been
    /// cleared, so they take no earlier change between them from a host that returns.
    pub fn restore(
        &mut self,
        holder: &NodeName,
        peers: &BTreeMap<&NodeName, &Self>,
        absent: &BTreeSet<NodeName>,
        now: Expiry,
    ) {
        let with_journal = peers.values().filter(|copy| copy.journal.is_some());
        let best =
            with_journal.max_by_key(|copy| (copy.count_rules_of(holder), copy.last_change()));
        let remainder = match best {
            Some(best) => std::mem::replace(self, Self::clone(best)),
            None => Self::default(),
        };

        self.hand_journal_to(holder, absent);
        if peers.is_empty() {
            self.skip_changes_before(now);
        }
        *self = self.caught_up(holder, peers.values().copied());
        for (name, copy) in peers {
            self.adopt_pair(name, copy);
        }

        // Temporary rules outlast a network, and no peer knows those with other hosts.
        let is_private = |paths: &PathSelection| !peers.keys().any(|peer| paths.admits(peer));
        add_missing(&mut self.settings, remainder.settings, is_private);
        add_missing(&mut self.cuts, remainder.cuts, is_private);
    }

    /// Makes the rules between the holder and `peer` those of that peer's `copy`.
    pub fn adopt_pair(&mut self, peer: &NodeName, copy: &Self) {
        let Some(journal) = &mut self.journal else {
            return;
        };
        journal.awaited.remove(peer);

        let pair = [&journal.holder, peer];
        let has_new_settings = replace_pair(&mut self.settings, &copy.settings, pair);
        let has_new_cuts = replace_pair(&mut self.cuts, &copy.cuts, pair);
        if has_new_settings || has_new_cuts {
            self.settle_journal();
        }
    }

    /// Returns `true` if `peer` has been away ever since these rules were restored.
    pub fn awaits(&self, peer: &NodeName) -> bool {
        let journal = self.journal.as_ref();
        journal.is_some_and(|journal| journal.awaited.contains(peer))
    }

    fn count_rules_of(&self, host: &NodeName) -> usize {
        let settings = self.settings.iter().map(PathBound::paths);
        let all = settings.chain(self.cuts.iter().map(PathBound::paths));
        all.filter(|paths| paths.admits(host)).count()
    }
}

/// Makes `own` act between the hosts of `pair` as `theirs` do, and leaves all other paths as they
/// are. Returns `true` if that changes `own`.
fn replace_pair<T: PathBound>(own: &mut Vec<T>, theirs: &[T], pair: [&NodeName; 2]) -> bool {
    let concerns_pair = |rule: &T| pair.iter().all(|host| rule.paths().admits(host));
    let mut wanted = theirs.iter().filter(|rule| concerns_pair(rule)).peekable();

    // The rules that both have stay, up to the first difference.
    let mut has_changed = false;
    for rule in own.iter_mut().filter(|rule| concerns_pair(rule)) {
        has_changed = has_changed || wanted.next_if(|other| **other == *rule).is_none();
        if let Some(among) = rule.paths_mut().among.as_mut().filter(|_| has_changed) {
            among.remove(pair[1]);
        }
    }
    own.retain(|rule| rule.paths().among.as_ref().is_none_or(|it| it.len() > 1));

    for rule in wanted {
        let mut rule = rule.clone();
        rule.paths_mut().among = Some(pair.into_iter().cloned().collect());
        own.push(rule);
        has_changed = true;
    }
    has_changed
}

fn add_missing<T: PathBound>(
    own: &mut Vec<T>,
    candidates: Vec<T>,
    is_wanted: impl Fn(&PathSelection) -> bool,
) {
    for rule in candidates {
        if is_wanted(rule.paths()) && !own.contains(&rule) {
            own.push(rule);
        }
    }
}
