//! [`Journal`]: the changes that a host keeps for peers which may have missed them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::clearing::Clearing;
use super::link_rules::LinkRules;
use super::node_selection::PathSelection;
use super::setting::{PathSetting, SettingEffect};
use super::{Expiry, NameScope, Partition, ResolvedPartition, Rules, compaction};
use longhaul_core::topology::NodeName;

/// The number of entries that are kept although all hosts have got them. One may reboot before the
/// command that restores it has seen them there.
const RECENT_ENTRIES: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Journal {
    /// The host that keeps this copy of the rules.
    pub(super) holder: NodeName,
    last_change: u64,
    entries: Vec<Entry>,
    /// The peers that were away when a partition of theirs was healed.
    unhealed: BTreeSet<NodeName>,
    /// The same for their `set` rules.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    uncleared: BTreeSet<NodeName>,
    /// Set while a peer that the last change did not reach may have earlier changes for the holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checkpoint: Option<Checkpoint>,
    /// The end of the rules that an absent peer may have. The holder stays until then, even without
    /// delays and rules of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept_until: Option<Expiry>,
    /// The peers that have been away since the holder's rules were restored from the others.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) awaited: BTreeSet<NodeName>,
}

/// The rules after a change up to which the holder has missed nothing. The journal keeps all later
/// entries, so a missed one can be put in its place among them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Checkpoint {
    change: u64,
    settings: Vec<PathSetting>,
    cuts: Vec<ResolvedPartition>,
    /// The later changes that the holder has seen.
    seen: BTreeSet<u64>,
}

/// The hosts that a change reaches, with the copies that they had before it.
type PresentHosts<'a> = BTreeMap<&'a NodeName, &'a Rules>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    /// The number of the change, and the position in it.
    id: (u64, usize),
    recipients: BTreeSet<NodeName>,
    operation: Operation,
}

/// One step of a change, with its names resolved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Operation {
    Set(PathSetting),
    Clear(Clearing),
    Cut(ResolvedPartition),
    /// These two remove the rule that an equal, temporary one replaces. They stay in the journal
    /// after its end, so that the replaced rule cannot return.
    Unset(PathSetting),
    Lift(ResolvedPartition),
    /// Ends the partition that was stated like this, or all partitions and rejections.
    Heal(Option<Partition>),
    /// Ends the partitions or rejections that have the same effect as this one.
    Undo(ResolvedPartition),
    Links(LinkRules),
}

impl Journal {
    const fn new(holder: NodeName) -> Self {
        Self {
            holder,
            last_change: 0,
            entries: Vec::new(),
            unhealed: BTreeSet::new(),
            uncleared: BTreeSet::new(),
            checkpoint: None,
            kept_until: None,
            awaited: BTreeSet::new(),
        }
    }

    pub(super) fn rename(&mut self, renamed: impl Fn(&NodeName) -> NodeName) {
        self.holder = renamed(&self.holder);
        self.unhealed = self.unhealed.iter().map(&renamed).collect();
        self.uncleared = self.uncleared.iter().map(&renamed).collect();
        self.awaited = self.awaited.iter().map(&renamed).collect();
        for entry in &mut self.entries {
            entry.recipients = entry.recipients.iter().map(&renamed).collect();
        }
    }

    pub(super) fn selections(&mut self) -> impl Iterator<Item = &mut PathSelection> {
        let saved = self.checkpoint.iter_mut().flat_map(|saved| {
            let settings = saved.settings.iter_mut().map(|setting| &mut setting.paths);
            settings.chain(saved.cuts.iter_mut().map(|cut| &mut cut.paths))
        });
        self.entries
            .iter_mut()
            .filter_map(|entry| match &mut entry.operation {
                Operation::Set(PathSetting { paths, .. })
                | Operation::Unset(PathSetting { paths, .. })
                | Operation::Clear(Clearing { paths, .. })
                | Operation::Cut(ResolvedPartition { paths, .. })
                | Operation::Lift(ResolvedPartition { paths, .. })
                | Operation::Undo(ResolvedPartition { paths, .. }) => Some(paths),
                Operation::Heal(_) | Operation::Links(_) => None,
            })
            .chain(saved)
    }

    pub(super) fn partitions(&mut self) -> impl Iterator<Item = &mut Partition> {
        let saved = self.checkpoint.iter_mut().flat_map(|saved| &mut saved.cuts);
        self.entries
            .iter_mut()
            .filter_map(|entry| match &mut entry.operation {
                Operation::Cut(cut) | Operation::Lift(cut) | Operation::Undo(cut) => {
                    Some(&mut cut.stated)
                }
                Operation::Heal(stated) => stated.as_mut(),
                Operation::Set(_)
                | Operation::Unset(_)
                | Operation::Clear(_)
                | Operation::Links(_) => None,
            })
            .chain(saved.map(|cut| &mut cut.stated))
    }
}

impl Operation {
    /// Returns `true` if `earlier` makes no difference once this follows it.
    fn replaces(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Set(new), Self::Set(old)) => {
                new.has_same_ports(old)
                    && new.paths == old.paths
                    && new.until.is_none()
                    && matches!(
                        (&new.effect, &old.effect),
                        (
                            SettingEffect::Delay(_),
                            SettingEffect::Delay(_) | SettingEffect::Shift(_)
                        )
                    )
            }
            (Self::Clear(new), Self::Set(old) | Self::Unset(old)) => new.names(old),
            (Self::Clear(new), Self::Clear(old)) => new == old,
            (Self::Unset(new), Self::Set(old) | Self::Unset(old)) => new.is_same(old),
            (Self::Lift(new), Self::Cut(old) | Self::Lift(old)) => new.is_same(old),
            (Self::Heal(None), Self::Heal(_) | Self::Cut(_) | Self::Lift(_) | Self::Undo(_))
            | (Self::Links(_), Self::Links(_)) => true,
            (Self::Heal(Some(new)), Self::Heal(Some(old))) => new.is_same(old),
            (Self::Heal(Some(new)), Self::Cut(old)) => old.is_partition(new),
            (Self::Undo(new), Self::Cut(old) | Self::Undo(old)) => new.has_same_effect(old),
            _ => false,
        }
    }
}

impl Rules {
    /// Returns the number of the last change that a host's copy has seen, or 0.
    pub fn last_change(&self) -> u64 {
        self.journal
            .as_ref()
            .map_or(0, |journal| journal.last_change)
    }

    /// Prepares the copy of `holder` for a change among the hosts of `scope`, of which those
    /// that are `present` have caught up. `number` must exceed that of their last changes.
    /// `are_all_present` is true if the holder knows no other member.
    pub fn begin_change(
        &mut self,
        holder: &NodeName,
        scope: &NameScope,
        present: &PresentHosts<'_>,
        are_all_present: bool,
        number: u64,
    ) {
        let kept_until = if are_all_present {
            None
        } else if present.len() < scope.nodes.len() {
            self.deadlines().max()
        } else {
            self.kept_until()
        };
        let checkpoint = (!are_all_present).then(|| self.next_checkpoint(holder, present, number));
        let settled = checkpoint.as_ref().map_or(u64::MAX, |saved| saved.change);
        let Journal {
            mut entries,
            mut unhealed,
            mut uncleared,
            awaited,
            ..
        } = self
            .journal
            .take()
            .unwrap_or_else(|| Journal::new(holder.clone()));
        for peers in [&mut unhealed, &mut uncleared] {
            peers.retain(|name| !present.contains_key(name));
        }
        for entry in entries.iter_mut().rev().skip(RECENT_ENTRIES) {
            let change = entry.id.0;
            if change <= settled {
                // A host that catches up only now may be lost before it has stored its copy.
                entry
                    .recipients
                    .retain(|name| !present.get(name).is_some_and(|copy| copy.has_seen(change)));
            }
        }
        entries.retain(|entry| !entry.recipients.is_empty() && !self.has_dropped(&entry.operation));
        self.members = scope.nodes.iter().map(|node| node.name.clone()).collect();
        self.journal = Some(Journal {
            holder: holder.clone(),
            last_change: number,
            unhealed,
            uncleared,
            entries,
            checkpoint,
            kept_until,
            awaited,
        });
    }

    /// Makes this the copy of `holder`, which has yet to compare it with those of the `awaited`.
    pub(super) fn hand_journal_to(&mut self, holder: &NodeName, awaited: &BTreeSet<NodeName>) {
        if self.journal.is_none() && awaited.is_empty() {
            return;
        }
        let journal = self
            .journal
            .get_or_insert_with(|| Journal::new(holder.clone()));
        journal.holder.clone_from(holder);
        journal.unhealed.remove(holder);
        journal.uncleared.remove(holder);
        journal.awaited.clone_from(awaited);
    }

    /// Makes this copy ignore the entries of its peers up to the time `now`.
    pub(super) fn skip_changes_before(&mut self, now: Expiry) {
        self.settle_journal();
        if let Some(journal) = &mut self.journal {
            journal.last_change = journal.last_change.max(now.0);
        }
    }

    /// Moves the checkpoint to the current rules, as the entries do not lead to them.
    pub(super) fn settle_journal(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.checkpoint = None;
        }
    }

    fn kept_until(&self) -> Option<Expiry> {
        self.journal.as_ref()?.kept_until
    }

    /// Returns the ends of the rules, the network, and the changes that are kept for absent peers.
    pub fn deadlines(&self) -> impl Iterator<Item = Expiry> {
        self.expiries()
            .chain(self.kept_until())
            .chain(self.network_end)
    }

    fn checkpoint(&self) -> Option<&Checkpoint> {
        self.journal.as_ref()?.checkpoint.as_ref()
    }

    fn checkpoint_or_current(&self) -> Checkpoint {
        self.checkpoint().cloned().unwrap_or_else(|| Checkpoint {
            change: self.last_change(),
            settings: self.settings.clone(),
            cuts: self.cuts.clone(),
            seen: BTreeSet::new(),
        })
    }

    fn next_checkpoint(
        &self,
        holder: &NodeName,
        present: &PresentHosts<'_>,
        number: u64,
    ) -> Checkpoint {
        let mut checkpoint = self.checkpoint_or_current();
        checkpoint.seen.insert(number);

        // Entries that the holder has not taken from these peers belong to an earlier network.
        let declined = present
            .values()
            .flat_map(|peer| self.missed_entries(holder, peer));
        checkpoint.seen.extend(declined.map(|entry| entry.id.0));
        checkpoint
    }

    fn has_seen(&self, change: u64) -> bool {
        match self.checkpoint() {
            Some(saved) => change <= saved.change || saved.seen.contains(&change),
            None => change <= self.last_change(),
        }
    }

    fn missed_entries<'a>(
        &self,
        holder: &NodeName,
        peer: &'a Self,
    ) -> impl Iterator<Item = &'a Entry> {
        let entries = peer.journal.iter().flat_map(|journal| &journal.entries);
        entries.filter(move |entry| !self.has_seen(entry.id.0) && entry.recipients.contains(holder))
    }

    /// Returns `true` if the rule that an operation added has ended or has been replaced.
    fn has_dropped(&self, operation: &Operation) -> bool {
        match operation {
            Operation::Set(setting) => {
                (setting.until.is_some() || matches!(setting.effect, SettingEffect::Fields(_)))
                    && !self.settings.contains(setting)
            }
            Operation::Cut(cut) => cut.until.is_some() && !self.cuts.contains(cut),
            _ => false,
        }
    }

    /// Adds peers that have missed a `heal`, and returns all that have not been seen since.
    pub fn note_unhealed(&mut self, peers: &BTreeSet<NodeName>) -> BTreeSet<NodeName> {
        let Some(journal) = &mut self.journal else {
            return peers.clone();
        };
        journal.unhealed.extend(peers.iter().cloned());
        journal.unhealed.clone()
    }

    /// Like [`note_unhealed`](Self::note_unhealed), for `set --clear`.
    pub fn note_uncleared(&mut self, peers: impl Iterator<Item = NodeName>) -> BTreeSet<NodeName> {
        self.journal.as_mut().map_or_default(|journal| {
            journal.uncleared.extend(peers);
            journal.uncleared.clone()
        })
    }

    /// Returns `true` if every change has the same effect on both copies.
    pub fn is_alike(&self, other: &Self) -> bool {
        self.settings == other.settings
            && self.cuts == other.cuts
            && self.links == other.links
            && self.regions == other.regions
    }

    /// Makes the last change of a `peer` that was alike, without validating it for all paths again.
    pub fn repeat_change(&mut self, peer: &Self) {
        let entries = peer.journal.iter().flat_map(|journal| &journal.entries);
        for entry in entries.filter(|entry| entry.id.0 == peer.last_change()) {
            self.perform(entry.operation.clone());
        }
        self.version = peer.version.max(self.version + 1);
    }

    /// Carries out a step of the current change.
    pub(super) fn perform(&mut self, operation: Operation) {
        if let Some(Journal {
            entries,
            last_change,
            ..
        }) = &mut self.journal
        {
            let position = entries
                .last()
                .filter(|last| last.id.0 == *last_change)
                .map_or(0, |last| last.id.1 + 1);
            entries.retain(|old| {
                !(operation.replaces(&old.operation) && old.recipients.is_subset(&self.members))
            });
            entries.push(Entry {
                id: (*last_change, position),
                recipients: self.members.clone(),
                operation: operation.clone(),
            });
        }
        self.replay(operation);
    }

    fn replay(&mut self, operation: Operation) {
        match operation {
            Operation::Set(setting) => compaction::push(&mut self.settings, setting),
            Operation::Unset(unset) => self.settings.retain(|old| !unset.is_same(old)),
            Operation::Clear(clearing) => self.settings.retain(|old| !clearing.names(old)),
            Operation::Lift(cut) => self.cuts.retain(|known| !known.is_same(&cut)),
            Operation::Cut(cut) => {
                self.cuts.retain(|known| !known.is_same(&cut));
                self.cuts.push(cut);
            }
            // Overlapping lists of hosts may each have stated it.
            Operation::Heal(Some(stated)) => self.cuts.retain(|cut| !cut.is_partition(&stated)),
            Operation::Undo(undone) => self.cuts.retain(|cut| !cut.has_same_effect(&undone)),
            Operation::Heal(None) => self.cuts.clear(),
            Operation::Links(links) => self.links = links,
        }
    }

    /// Returns the copy of `holder` with the changes that named it, but only reached its `peers`.
    #[must_use]
    pub fn caught_up<'a>(
        &self,
        holder: &NodeName,
        peers: impl IntoIterator<Item = &'a Self>,
    ) -> Self {
        let mut newest = self;
        let mut missed = BTreeMap::new();
        for peer in peers {
            if peer.journal.is_some() {
                let entries = self.missed_entries(holder, peer);
                missed.extend(entries.map(|entry| (entry.id, entry)));
            } else if self.journal.is_none()
                && peer.version > newest.version
                && peer.is_standalone == self.is_standalone
                && peer.members == self.members
            {
                // Without journals, all nodes have the same rules.
                newest = peer;
            }
        }

        let mut rules = newest.clone();
        if !missed.is_empty() {
            rules.insert_entries(holder, missed.into_values());
        }
        rules
    }

    /// Adds missed entries, and repeats all changes since the checkpoint in their order.
    fn insert_entries<'a>(&mut self, holder: &NodeName, missed: impl Iterator<Item = &'a Entry>) {
        let mut checkpoint = self.checkpoint_or_current();
        let journal = self.journal.take();
        let mut journal = journal.unwrap_or_else(|| Journal::new(holder.clone()));

        // Rules that have ended must not return.
        checkpoint
            .settings
            .retain(|setting| setting.until.is_none() || self.settings.contains(setting));
        checkpoint
            .cuts
            .retain(|cut| cut.until.is_none() || self.cuts.contains(cut));
        journal
            .entries
            .retain(|entry| !self.has_dropped(&entry.operation));

        for entry in missed {
            checkpoint.seen.insert(entry.id.0);
            journal.last_change = journal.last_change.max(entry.id.0);
            journal.entries.push(entry.clone());
            self.version += 1;
        }
        journal.entries.sort_by_key(|entry| entry.id);

        self.settings.clone_from(&checkpoint.settings);
        self.cuts.clone_from(&checkpoint.cuts);
        for entry in &journal.entries {
            if entry.id.0 > checkpoint.change {
                self.replay(entry.operation.clone());
            }
        }
        journal.checkpoint = Some(checkpoint);
        self.journal = Some(journal);
    }
}
