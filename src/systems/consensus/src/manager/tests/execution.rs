//! Tests of managers that carry out migrations, with crashes and failing steps.

use super::*;
use crate::migration_ledger::{MigrationStage, MigrationStep, ServiceAction};

const TIMEOUT: Span = Span::from_secs(5);
const JOB_TIME: Span = Span::from_millis(50);

/// A simulated group of managers, and the service instances that they start and stop.
struct World {
    trio: Trio,
    instances: BTreeSet<(String, String)>,
    jobs: [Option<(MigrationStep, Moment)>; 3],
    /// Migration stages that are made to fail for the service `ms10`.
    failing: Vec<MigrationStage>,
    started: Vec<MigrationStep>,
}

impl World {
    fn new(failing: &[MigrationStage]) -> Self {
        let mut trio = Trio::new();
        for manager in trio.managers.iter_mut().flatten() {
            manager.execute(TIMEOUT, trio.now, 0);
        }
        let mut world = Self {
            trio,
            instances: BTreeSet::new(),
            jobs: [None, None, None],
            failing: failing.to_vec(),
            started: Vec::new(),
        };
        world.instances = world.agreed_instances();
        world
    }

    fn manager(&self) -> &DomainManager {
        self.trio.managers.iter().flatten().next().unwrap()
    }

    fn agreed_instances(&self) -> BTreeSet<(String, String)> {
        let manager = self.manager();
        let domains = &manager.settings.domains;
        let homes = manager
            .homes()
            .real
            .iter()
            .map(|home| domains.names[*home].clone());
        domains.services.iter().cloned().zip(homes).collect()
    }

    /// Advances the simulation by 10 ms. A migration step takes effect at once, even if it then
    /// fails or its manager crashes. Only a start that is made to fail has no effect.
    fn advance(&mut self) {
        self.trio.run(Span::from_millis(10));
        let now = self.trio.now;
        for (manager, job) in self.trio.managers.iter_mut().zip(&mut self.jobs) {
            let Some(manager) = manager else { continue };
            if let Some((step, _)) = job.take_if(|(_, end)| *end <= now) {
                manager.finish_job(
                    now,
                    step.moved.service != "ms10" || !self.failing.contains(&step.stage),
                );
            }
            let Some(step) = manager.take_job() else {
                continue;
            };
            let own = manager.settings.domains.names[manager.settings.own].clone();
            let instance = (step.moved.service.clone(), own);
            match step.verb() {
                ServiceAction::Start
                    if step.moved.service == "ms10" && self.failing.contains(&step.stage) => {}
                ServiceAction::Start => _ = self.instances.insert(instance),
                ServiceAction::Stop => _ = self.instances.remove(&instance),
                ServiceAction::Check => {}
            }
            assert!(
                self.instances
                    .iter()
                    .any(|(service, _)| *service == step.moved.service),
                "{step:?}"
            );
            self.started.push(step.clone());
            *job = Some((step, now + JOB_TIME));
        }
    }

    fn run(&mut self, seconds: u64) {
        (0..seconds * 100).for_each(|_| self.advance());
    }

    fn run_until(&mut self, stage: MigrationStage) {
        while !self.stages_of_ms10().contains(&stage) {
            assert!(
                self.trio.now < Moment::from_millis(60_000),
                "{:?}",
                self.started
            );
            self.advance();
        }
    }

    fn crash(&mut self, node: usize, seconds: u64) {
        self.trio.managers[node] = None;
        self.jobs[node] = None;
        self.run(seconds);
        self.trio.start(node, TEN);
        self.trio.managers[node]
            .as_mut()
            .unwrap()
            .execute(TIMEOUT, self.trio.now, 0);
    }

    fn stages_of_ms10(&self) -> Vec<MigrationStage> {
        let steps = self
            .started
            .iter()
            .filter(|step| step.moved.service == "ms10");
        steps.map(|step| step.stage).collect()
    }

    #[track_caller]
    fn assert_settled(&self) {
        assert_eq!(self.manager().open_migration(), None);
        assert_eq!(self.instances, self.agreed_instances());
    }
}

#[test]
fn migrations_are_carried_out_once() {
    let mut world = World::new(&[]);
    world.run(10);
    world.assert_settled();
    assert_eq!(world.manager().cut(), 395);
    assert_eq!(
        world.stages_of_ms10(),
        [
            MigrationStage::Start,
            MigrationStage::Stop,
            MigrationStage::Check
        ]
    );
    // Replaying the log starts no job.
    let jobs = world.started.len();
    (0..3).for_each(|node| world.crash(node, 1));
    world.run(5);
    assert_eq!(world.started.len(), jobs);
}

#[test]
fn failed_migration_rolls_back_without_retry() {
    let mut world = World::new(&[MigrationStage::Check]);
    // Run long enough for snapshots to be taken, so that the managers restart from them.
    world.run(15);
    assert!(world.manager().raft.snapshot().index > 0);
    (0..3).for_each(|node| world.crash(node, 1));
    world.run(5);
    world.assert_settled();
    assert_eq!(world.trio.homes("ms10"), ["europe-west3"; 3]);
    assert_eq!(
        world.stages_of_ms10(),
        [
            MigrationStage::Start,
            MigrationStage::Stop,
            MigrationStage::Check,
            MigrationStage::Restart,
            MigrationStage::Withdraw
        ]
    );
}

#[test]
fn last_instance_is_never_stopped() {
    let mut world = World::new(&[MigrationStage::Check, MigrationStage::Restart]);
    world.run(30);
    assert_eq!(
        world.manager().open_migration().unwrap().stage,
        MigrationStage::Restart
    );
    world.failing.clear();
    world.run(10);
    world.assert_settled();
}

#[test]
fn migration_survives_crash_at_any_step() {
    for stage in [
        MigrationStage::Start,
        MigrationStage::Stop,
        MigrationStage::Check,
        MigrationStage::Restart,
        MigrationStage::Withdraw,
    ] {
        let is_undo = stage.after_failure().is_none();
        // Test outages both shorter and longer than the step timeout.
        for (node, seconds) in (0..3).flat_map(|node| [(node, 1), (node, 8)]) {
            let mut world = World::new(if is_undo {
                &[MigrationStage::Check]
            } else {
                &[]
            });
            world.run_until(stage);
            world.crash(node, seconds);
            world.run(12);
            assert_eq!(world.manager().open_migration(), None);
            // A target that is down for longer than the timeout keeps its extra instance.
            assert!(
                world.instances.is_superset(&world.agreed_instances()),
                "{stage:?} {node}"
            );
            if seconds == 1 {
                world.assert_settled();
                assert!(is_undo || world.manager().cut() == 395, "{stage:?} {node}");
            }
        }
    }
}
