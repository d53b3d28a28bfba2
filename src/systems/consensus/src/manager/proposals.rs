//! A leader's turn: propose a migration, collect votes, commit it, and hand over leadership.

use std::collections::BTreeSet;

use super::{DomainManager, ManagerEvent, ManagerOutput, ManagerPacket, ManagerSettings, member};
use crate::NamedMigration;
use crate::migration_ledger::LedgerEntry;
use crate::simulated_voting::LeaderRotation;
use crate::voting_rules::{agrees, propose};
use crate::{DomainIndex, Migration};
use longhaul_core::units::{Moment, Span};

/// Time without a packet after which a manager counts as down. Managers probe each other every
/// second, and gossip takes twice as long to report a failure.
const MAX_SILENCE: Span = Span::from_millis(2_500);

/// The votes collected for a proposal.
///
/// `yes` includes the leader from the start. Repeated votes, and those for another round's
/// `number`, are ignored. A change of leader discards the tally.
#[derive(Debug)]
pub(super) struct VoteTally {
    number: u64,
    migration: Migration,
    yes: BTreeSet<DomainIndex>,
    no: BTreeSet<DomainIndex>,
    pub(super) deadline: Moment,
}

/// The current activity of a manager in its role as leader.
#[derive(Debug, Default)]
pub(super) enum LeaderActivity {
    /// This manager is not the leader.
    #[default]
    None,
    /// The leader waits until this time before proposing a migration.
    Wait(Moment),
    Vote(VoteTally),
    Commit(Migration),
}

impl DomainManager {
    /// Sets the limits that this manager's proposals and votes keep.
    pub fn set_limits(&mut self, limits: crate::DomainLimits) {
        self.limits = limits;
    }

    fn is_down(&self, now: Moment, domain: DomainIndex) -> bool {
        now.since(self.last_heard[domain]) > MAX_SILENCE
    }

    pub(super) fn advance_task(&mut self, now: Moment, out: &mut Vec<ManagerOutput>) {
        match &self.leader_activity {
            LeaderActivity::Wait(at)
                if *at <= now && self.executor.is_some() && self.ledger.open.is_some() =>
            {
                self.leader_activity = LeaderActivity::Wait(now + self.settings.every);
            }
            LeaderActivity::Wait(at) if *at <= now => self.begin_turn(now, out),
            LeaderActivity::Vote(round) => {
                let managers = self.settings.domains.names.len();
                let needed = self.settings.rules.needed(managers);
                let migration = round.migration;
                // An earlier leader's migration may fill the target while this one is voted on.
                let is_current = self.limits.is_empty() || !self.raft.has_pending_entries();
                let fits = self.limits.admission(&self.locations)(migration);
                // The yes votes include the leader's own.
                if round.yes.len() > needed && fits && is_current {
                    self.commit(now, migration, out);
                } else if !fits || round.no.len() + needed >= managers || round.deadline <= now {
                    self.vetoed.insert(migration);
                    out.push(ManagerOutput::Event(ManagerEvent::Rejected(migration)));
                    self.end_turn(now, true, out);
                }
            }
            // The migration was committed, rolled back, or superseded by another migration of the
            // same service.
            LeaderActivity::Commit(migration)
                if self.locations.real[migration.service] != migration.from
                    || self.is_barred(now, *migration) =>
            {
                self.end_turn(
                    now,
                    self.settings.rotation == LeaderRotation::AfterEach,
                    out,
                );
            }
            _ => {}
        }
    }

    /// Proposes the best migration out of this domain.
    fn begin_turn(&mut self, now: Moment, out: &mut Vec<ManagerOutput>) {
        let ManagerSettings {
            own,
            domains,
            rules,
            ..
        } = &self.settings;
        let admits = self.limits.admission(&self.locations);
        let best = propose(
            domains,
            &self.locations,
            *own,
            &|from, to| self.distance(from, to),
            rules,
            &|migration| {
                self.vetoed.contains(&migration)
                    || self.is_barred(now, migration)
                    || self.is_down(now, migration.to)
                    || !admits(migration)
            },
        );
        drop(admits);
        let Some(best) = best else {
            out.push(ManagerOutput::Event(ManagerEvent::Idle));
            return self.end_turn(now, true, out);
        };
        self.rounds += 1;
        let migration = best.migration;
        self.leader_activity = LeaderActivity::Vote(VoteTally {
            number: self.rounds,
            migration,
            yes: BTreeSet::from([*own]),
            no: BTreeSet::new(),
            deadline: now + self.settings.timeout,
        });
        out.push(ManagerOutput::Event(ManagerEvent::Proposed(migration)));
        let proposal = ManagerPacket::Propose {
            round: self.rounds,
            migration: self.named(migration),
        };
        self.send_all(&proposal, out);
    }

    /// Returns `true` if this manager accepts another manager's proposal.
    pub(super) fn vote(
        &mut self,
        from: DomainIndex,
        named: &NamedMigration,
        out: &mut Vec<ManagerOutput>,
    ) -> bool {
        let ManagerSettings {
            own,
            domains,
            rules,
            ..
        } = &self.settings;
        let service = domains.service(&named.service);
        let Some((service, to)) = service.zip(domains.domain(&named.to)) else {
            let message = format!(
                "the manager of {} proposes to move `{}` to {}, but this manager does not know \
                 that service or domain; give all managers the same application",
                domains.names[from], named.service, named.to
            );
            self.warn(message, out);
            return false;
        };
        let migration = Migration {
            service,
            from: domains
                .domain(&named.from)
                .unwrap_or(self.locations.real[service]),
            to,
        };
        self.limits.admission(&self.locations)(migration)
            && agrees(
                domains,
                &self.locations,
                *own,
                migration,
                &|from, to| self.distance(from, to),
                rules,
            )
    }

    pub(super) fn count_vote(
        &mut self,
        from: DomainIndex,
        number: u64,
        yes: bool,
        out: &mut Vec<ManagerOutput>,
    ) {
        let LeaderActivity::Vote(round) = &mut self.leader_activity else {
            return;
        };
        let votes = if yes { &mut round.yes } else { &mut round.no };
        if round.number == number && votes.insert(from) {
            out.push(ManagerOutput::Event(ManagerEvent::Voted { by: from, yes }));
        }
    }

    /// Converts a migration from indices to names. The source is always the service's domain
    /// according to the committed log, even if that domain currently has no manager, because a
    /// migration from any other source would be ignored as stale.
    fn named(&self, migration: Migration) -> NamedMigration {
        let named = NamedMigration::new(&self.settings.domains, migration);
        let home = self.committed.home(&named.service).cloned();
        NamedMigration {
            from: home.unwrap_or(named.from),
            ..named
        }
    }

    fn commit(&mut self, now: Moment, migration: Migration, out: &mut Vec<ManagerOutput>) {
        self.leader_activity = LeaderActivity::Commit(migration);
        let mut raft_outputs = Vec::new();
        let named = self.named(migration);
        let data = match self.executor {
            Some(_) => LedgerEntry::Open(named).write(),
            None => named.write(),
        };
        if !self.raft.propose(data, &mut raft_outputs) {
            self.leader_activity = LeaderActivity::None;
        }
        self.handle_raft_outputs(now, raft_outputs, out);
    }

    /// Ends this leader's round of proposing and voting. If `hand_over` is set, also transfers
    /// leadership to the next domain.
    fn end_turn(&mut self, now: Moment, hand_over: bool, out: &mut Vec<ManagerOutput>) {
        self.leader_activity = LeaderActivity::Wait(now + self.settings.every);
        let order = &self.settings.order;
        let Some(position) = order.iter().position(|domain| *domain == self.settings.own) else {
            return;
        };
        if !hand_over || order.len() < 2 {
            return;
        }
        // The successor may be dead, so each further attempt picks the next one.
        let next = order[(position + 1 + self.transfer_attempts % (order.len() - 1)) % order.len()];
        self.transfer_attempts += 1;
        let mut raft_outputs = Vec::new();
        self.raft.transfer(member(next), &mut raft_outputs);
        self.handle_raft_outputs(now, raft_outputs, out);
    }
}
