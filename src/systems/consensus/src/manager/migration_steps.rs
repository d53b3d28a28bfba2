//! Carries out a migration step by step: the leader instructs a manager to run each step and
//! commits the outcome.
//!
//! A manager runs a step only if the current leader instructs it to and the manager has applied
//! that step's log entry. It therefore never acts without a quorum, nor on old entries while it
//! replays its log.

use super::{DomainManager, ManagerOutput, ManagerPacket};
use crate::migration_ledger::{LedgerEntry, MigrationStage, MigrationStep};
use crate::{DomainIndex, Migration, ServiceIndex, ServiceLocations};
use longhaul_core::units::{Moment, Span};

/// Interval at which the leader repeats its request to run a migration step.
const ORDER_INTERVAL: Span = Span::from_millis(100);

/// Delay before a failed rollback step is retried.
const RETRY_INTERVAL: Span = Span::from_secs(2);

/// Identifies a step by its migration ID and stage.
type StepKey = (u64, MigrationStage);

/// A manager's part in the open migration. None of it is persisted, so a manager that restarts
/// before a step's outcome is committed may run the step again.
#[derive(Debug)]
pub(super) struct StepExecutor {
    timeout: Span,
    /// The Unix time in seconds at `Moment::START`.
    epoch: u64,
    /// At most one step runs at a time. Its outcome is kept to answer the leader's repeated
    /// requests.
    progress: LocalStepProgress,
    /// Valid for one step in one term, so each new leader starts the step's timeout afresh.
    leader_step: Option<LeaderStepState>,
    /// Committed steps that [`DomainManager::take_steps`] has not returned yet.
    committed: Vec<MigrationStep>,
}

/// Progress of the migration step that the leader asked this manager to run.
#[derive(Debug, Default)]
enum LocalStepProgress {
    #[default]
    None,
    Ordered(MigrationStep),
    Running(StepKey),
    Finished {
        key: StepKey,
        is_success: bool,
        at: Moment,
    },
}

/// The state that the leader keeps about the migration step in progress.
#[derive(Debug)]
struct LeaderStepState {
    key: StepKey,
    term: u64,
    since: Moment,
    next_request: Moment,
    outcome: Option<bool>,
    /// True once Raft has accepted the entry for the next stage, which ends the requests.
    is_proposed: bool,
}

impl DomainManager {
    /// Enables execution: from now on, the managers carry out each accepted migration step by step.
    /// `timeout` limits each step.
    pub fn execute(&mut self, timeout: Span, now: Moment, unix_seconds: u64) {
        self.executor = Some(StepExecutor {
            timeout,
            epoch: unix_seconds.saturating_sub(now.as_nanos() / 1_000_000_000),
            progress: LocalStepProgress::None,
            leader_step: None,
            committed: Vec::new(),
        });
    }

    /// Returns the step to run now, if any. No further step is returned until [`Self::finish_job`]
    /// is called.
    pub fn take_job(&mut self) -> Option<MigrationStep> {
        let progress = &mut self.executor.as_mut()?.progress;
        let LocalStepProgress::Ordered(step) = progress else {
            return None;
        };
        let step = Some(step.clone()).filter(|step| self.ledger.open.as_ref() == Some(step));
        *progress = step.as_ref().map_or(LocalStepProgress::None, |step| {
            LocalStepProgress::Running(step.key())
        });
        step
    }

    /// Records the outcome of the running migration step. The outcome is sent to the leader when it
    /// next repeats its request.
    pub fn finish_job(&mut self, now: Moment, is_success: bool) {
        if let Some(StepExecutor { progress, .. }) = &mut self.executor
            && let LocalStepProgress::Running(key) = *progress
        {
            *progress = LocalStepProgress::Finished {
                key,
                is_success,
                at: now,
            };
        }
    }

    /// Returns the steps that were committed since the last call.
    pub fn take_steps(&mut self) -> Vec<MigrationStep> {
        self.executor
            .as_mut()
            .map_or_default(|executor| std::mem::take(&mut executor.committed))
    }

    pub fn open_migration(&self) -> Option<&MigrationStep> {
        self.ledger.open.as_ref()
    }

    /// Replaces the affinities and the set of immovable services with observed values.
    pub fn observe(&mut self, links: Vec<Vec<(ServiceIndex, u32)>>, fixed: Vec<bool>) {
        let domains = &mut self.settings.domains;
        if links != domains.links {
            self.vetoed.clear();
        }
        self.locations = ServiceLocations::accurate(&links, self.locations.real.clone());
        domains.links = links;
        domains.fixed = fixed;
    }

    /// Marks all services as immovable, so that this manager proposes no migration until the next
    /// [`Self::observe`].
    pub fn propose_nothing(&mut self) {
        self.settings.domains.fixed.fill(true);
    }

    /// Returns the total affinity between services in different domains.
    pub fn cut(&self) -> u64 {
        self.settings.domains.cut(&self.locations)
    }

    pub(super) fn is_barred(&self, now: Moment, migration: Migration) -> bool {
        let domains = &self.settings.domains;
        self.executor.as_ref().is_some_and(|executor| {
            let service = &domains.services[migration.service];
            self.ledger.is_barred(
                service,
                &domains.names[migration.to],
                executor.unix_seconds(now),
            )
        })
    }

    pub(super) fn apply_step(
        &mut self,
        index: u64,
        entry: LedgerEntry,
        out: &mut Vec<ManagerOutput>,
    ) {
        let Some(step) = self.ledger.apply(index, entry) else {
            return;
        };
        if step.stage == MigrationStage::Done && self.committed.apply(&step.moved) {
            self.settle(&step.moved.service, out);
        }
        if let Some(executor) = &mut self.executor {
            executor.committed.push(step);
        }
    }

    /// On the leader, requests that the current migration step be run, or commits the transition to
    /// the next stage.
    pub(super) fn drive_migration(&mut self, now: Moment, out: &mut Vec<ManagerOutput>) {
        let Some(step) = self.ledger.open.clone().filter(|_| self.raft.leads()) else {
            return;
        };
        let MigrationStep { id, stage, .. } = step;
        let Some(executor) = &mut self.executor else {
            let service = &step.moved.service;
            return self.warn(
                format!(
                    "migration {id} of `{service}` is unfinished, but this manager cannot \
                    continue it because `execute` is not set"
                ),
                out,
            );
        };
        let term = self.raft.term();
        let at = executor.unix_seconds(now);
        executor
            .leader_step
            .take_if(|old| (old.key, old.term) != (step.key(), term));
        let leader_step = executor.leader_step.get_or_insert(LeaderStepState {
            key: step.key(),
            term,
            since: now,
            next_request: now,
            outcome: None,
            is_proposed: false,
        });
        if leader_step.is_proposed {
            return;
        }
        let is_late = now.since(leader_step.since) >= executor.timeout;
        let next = match leader_step.outcome.take() {
            Some(true) => Some(stage.after_success()),
            Some(false) => stage.after_failure(),
            None => stage.after_timeout().filter(|_| is_late),
        };
        if let Some(to) = next {
            let mut raft_outputs = Vec::new();
            let entry = LedgerEntry::Advance {
                id,
                from: stage,
                to,
                at,
            };
            leader_step.is_proposed = self.raft.propose(entry.write(), &mut raft_outputs);
            self.handle_raft_outputs(now, raft_outputs, out);
        } else if leader_step.next_request <= now {
            leader_step.next_request = now + ORDER_INTERVAL;
            match self.settings.domains.domain(step.actor()) {
                Some(actor) if actor == self.settings.own => {
                    self.handle_order(now, actor, step.key(), term, out);
                }
                Some(actor) => self.send(actor, &ManagerPacket::Order { id, stage, term }, out),
                None => {}
            }
        }
        if is_late {
            let verb = step.verb().name();
            let actor = step.actor();
            let service = &step.moved.service;
            self.warn(
                format!("migration {id}: {actor} did not {verb} `{service}` in time"),
                out,
            );
        }
    }

    /// Handles the leader's request to run a migration step: starts the step, or replies with its
    /// outcome.
    pub(super) fn handle_order(
        &mut self,
        now: Moment,
        from: DomainIndex,
        key: StepKey,
        term: u64,
        out: &mut Vec<ManagerOutput>,
    ) {
        let own = self.settings.own;
        let is_current = self.leader == Some(from) && self.raft.term() == term;
        let step = self.ledger.open.as_ref().filter(|step| {
            is_current && step.key() == key && step.actor() == self.settings.domains.names[own]
        });
        let (Some(step), Some(executor)) = (step, &mut self.executor) else {
            return;
        };
        let (id, stage) = key;
        match executor.progress {
            LocalStepProgress::Running(_) => {}
            LocalStepProgress::Finished {
                key: finished,
                is_success,
                at,
            } if finished == key
                && (is_success
                    || stage.after_failure().is_some()
                    || now.since(at) < RETRY_INTERVAL) =>
            {
                if from == own {
                    self.handle_outcome(own, key, is_success);
                } else {
                    self.send(
                        from,
                        &ManagerPacket::Outcome {
                            id,
                            stage,
                            is_success,
                        },
                        out,
                    );
                }
            }
            _ => executor.progress = LocalStepProgress::Ordered(step.clone()),
        }
    }

    pub(super) fn handle_outcome(&mut self, from: DomainIndex, key: StepKey, is_success: bool) {
        let sender = &self.settings.domains.names[from];
        if self
            .ledger
            .open
            .as_ref()
            .is_some_and(|step| step.key() == key && step.actor() == sender)
            && let Some(executor) = &mut self.executor
            && let Some(leader_step) = executor
                .leader_step
                .as_mut()
                .filter(|leader_step| leader_step.key == key)
        {
            leader_step.outcome = Some(is_success);
        }
    }
}

impl StepExecutor {
    fn unix_seconds(&self, now: Moment) -> u64 {
        self.epoch + now.as_nanos() / 1_000_000_000
    }
}
