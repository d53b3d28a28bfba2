//! Runs commands and faults on a simulated testbed, and compares its paths with the model.

use std::fmt::Arguments;
use std::time::Duration;

use longhaul_agent::intent::NodeIntent;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_harness::seeds::scaled;
use longhaul_network::intended::{NameScope, Regions, Rules};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::TestbedIdentity;
use longhaul_testbed::transaction::{BaseChange, MatrixRefresh, RuleEdit, RuleEditOutcome};

use crate::model::{Change, Matrix, NODES, PathState, Surroundings, expected};

const STEPS: usize = 30;

/// One command's part in a transaction.
pub(crate) struct Command<'a> {
    pub(crate) edit: &'a RuleEdit<'a>,
    /// The nodes in the scope of the edit.
    pub(crate) named: &'a [NodeIndex],
    /// False for a command that meets no failure of its own.
    pub(crate) may_fail: bool,
}

/// An event that is no command.
pub(crate) enum Incident {
    /// The node has lost its delays and its rules.
    Reboot,
    Other,
}

/// A store, with the agents behind it.
pub(crate) trait SimulatedTestbed {
    /// True if a command may name only some of the nodes.
    const HAS_SUBSETS: bool = false;
    /// True if a running command keeps the matrix, so that there are no refreshes.
    const IS_HELD: bool = false;

    /// Returns the `nodes` with the delays of [`Matrix::FIRST`].
    fn new(nodes: Vec<Node>) -> Self;

    fn nodes(&self) -> &[Node];

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError>;

    /// Returns a number that grows when any copy of the rules gets a new change.
    fn latest_change(&self) -> u64;

    /// Returns the row that the agent of `node` applies.
    fn row(&self, world: &Surroundings, node: NodeIndex) -> Row;

    /// Lets a node fail or recover. It may only reboot if it `is_redundant`.
    fn disturb(
        &mut self,
        world: &mut Surroundings,
        node: NodeIndex,
        is_redundant: bool,
    ) -> Incident;

    /// Ends all failures.
    fn recover(&mut self, _world: &mut Surroundings) {}

    /// Lets the agents end the rules that are due.
    fn advance(&mut self, _world: &Surroundings) {}

    /// Returns `true` if `status` would find all nodes in their desired state.
    fn passes_status(&self, _world: &Surroundings) -> bool {
        false
    }
}

/// Returns `intent` without the rules that have ended, as an agent computes it.
pub(crate) fn without_ended_rules(intent: &NodeIntent, world: &Surroundings) -> NodeIntent {
    let mut remaining = intent.node_rules().clone();
    remaining.list_mut().expire(world.now(), None);
    intent.with_remaining(remaining)
}

pub(crate) fn scope(nodes: &[Node]) -> NameScope {
    NameScope::new(nodes, &Regions::default())
}

struct Simulation<T> {
    seed: u64,
    world: Surroundings,
    testbed: T,
    changes: Vec<Change>,
    /// The matrix of each node, unless it has none or a failed write has left it open.
    matrices: [Option<Matrix>; NODES],
    /// True for each node that is sure to have all of its rules.
    is_current: [bool; NODES],
    /// One line for each step, for the message of a failed test.
    history: Vec<String>,
    /// The numbers of paths that were compared, and of commands that failed.
    comparisons: u64,
    failures: u64,
}

impl<T: SimulatedTestbed> Simulation<T> {
    fn new(seed: u64) -> Self {
        let nodes = (1..).take(NODES).map(|number: u8| Node {
            name: NodeName::numbered(number.into()),
            ipv4: Some([10, 77, 0, number].into()),
            ipv6: None,
            networks: Vec::new(),
        });
        Self {
            seed,
            world: Surroundings::new(seed),
            testbed: T::new(nodes.collect()),
            changes: Vec::new(),
            matrices: [Some(Matrix::FIRST); NODES],
            is_current: [true; NODES],
            history: Vec::new(),
            comparisons: 0,
            failures: 0,
        }
    }

    fn step(&mut self) {
        self.world.seconds += 1 + self.world.below(20) as u64;
        self.testbed.advance(&self.world);

        match self.world.below(10) {
            0..=3 => self.disturb(),
            4 | 5 if !T::IS_HELD => self.refresh(true),
            _ => self.change(),
        }

        if self.testbed.passes_status(&self.world) {
            // All nodes must have the same matrix.
            self.matrices = [self.matrices.into_iter().flatten().next(); NODES];
            self.compare(|_, _| true);
        }
    }

    /// Returns `true` if a removal may name only one end of a path. The two ends then disagree, so
    /// neither can restore the other.
    const fn has_partial_heals(&self) -> bool {
        T::HAS_SUBSETS && (T::IS_HELD || self.seed % 4 == 3)
    }

    fn disturb(&mut self) {
        let node = self.world.below(NODES);
        let is_redundant = !self.has_partial_heals()
            && (0..NODES).all(|peer| peer == node || self.is_current[peer]);
        let incident = self.testbed.disturb(&mut self.world, node, is_redundant);
        if matches!(incident, Incident::Reboot) {
            self.log(format_args!("{node} reboots"));
            self.is_current[node] = false;
            // Only the holder's matrix is known in advance.
            self.matrices[node] = self.matrices[node].filter(|_| T::IS_HELD);
        }
    }

    fn change(&mut self) {
        let named: Vec<NodeIndex> = (0..NODES)
            .filter(|_| !(T::HAS_SUBSETS && self.world.one_in(4)))
            .collect();
        if named.len() < 2 {
            return;
        }
        let mut change = Change::draw(&mut self.world, named);
        if change.is_removal() && !self.has_partial_heals() {
            change.named = (0..NODES).collect();
        }

        let all = self.testbed.nodes();
        let nodes: Vec<Node> = change.named.iter().map(|node| all[*node].clone()).collect();
        let rule = change.to_rule(all);
        let (identity, regions) = (identity(), Regions::default());
        let command = Command {
            edit: &RuleEdit::for_rules(&identity, scope(&nodes), &rule, &regions),
            named: &change.named,
            may_fail: true,
        };

        let before = self.testbed.latest_change();
        let outcome = self.testbed.commit(&mut self.world, &command);
        let served = self.served(&change.named, &outcome);
        let has_changed = self.testbed.latest_change() != before;
        self.log(format_args!(
            "{change:?} counts: {has_changed}, reaches {served:?}"
        ));
        // A change that has failed counts too, if a node has missed the rollback.
        if !has_changed {
            assert!(outcome.is_err() || rule.only_removes(), "{}", self.story());
            return;
        }

        for node in change.named.iter().filter(|node| !served[**node]) {
            self.is_current[*node] = false;
        }
        self.changes.push(change);
        let is_current = self.is_current;
        self.compare(|from, to| served[from] && served[to] && is_current[from]);
    }

    fn refresh(&mut self, may_fail: bool) {
        let matrix = Matrix {
            millis: Matrix::FIRST.millis + self.world.below(3) as u64,
        };
        let nodes = self.testbed.nodes().to_vec();
        let refresh = MatrixRefresh {
            rows: (0..NODES).map(|from| matrix.row(&nodes, from)).collect(),
            backends: vec![BackendChoice::Auto; NODES],
            definitions: Rules::default(),
            stay: Some(Duration::from_secs(3_600)),
        };
        let identity = identity();
        let named: Vec<_> = (0..NODES).collect();
        let command = Command {
            edit: &RuleEdit::for_base(&identity, scope(&nodes), BaseChange::Refresh(&refresh)),
            named: &named,
            may_fail,
        };

        let outcome = self.testbed.commit(&mut self.world, &command);
        let served = self.served(&named, &outcome);
        let is_complete = served == [true; NODES];
        self.log(format_args!("{matrix:?} reaches {served:?}"));
        assert!(is_complete || may_fail, "{outcome:?}, {}", self.story());

        self.matrices = served.map(|is_served| is_served.then_some(matrix));
        let is_current = self.is_current.map(|is_current| is_current || is_complete);
        self.is_current = is_current;
        self.compare(|from, to| served[from] && served[to] && (is_current[from] || is_current[to]));
    }

    /// Returns `true` for each node that a command has reached, by its own account.
    fn served(
        &mut self,
        named: &[NodeIndex],
        outcome: &Result<RuleEditOutcome, TestbedError>,
    ) -> [bool; NODES] {
        self.failures += u64::from(!outcome.as_ref().is_ok_and(|it| it.missed.is_empty()));
        let nodes = self.testbed.nodes();
        std::array::from_fn(|node| {
            let is_reached = |it: &RuleEditOutcome| !it.missed.contains_key(&nodes[node].name);
            named.contains(&node) && outcome.as_ref().is_ok_and(is_reached)
        })
    }

    /// Asserts that the paths for which `is_known` holds are as in the model.
    fn compare(&mut self, is_known: impl Fn(NodeIndex, NodeIndex) -> bool) {
        for (from, matrix) in self.matrices.into_iter().enumerate() {
            let Some(matrix) = matrix else { continue };
            let row = self.testbed.row(&self.world, from);
            for to in (0..NODES).filter(|to| *to != from && is_known(from, *to)) {
                assert_eq!(
                    PathState::in_row(&row, &self.testbed.nodes()[to]),
                    expected(matrix, &self.changes, (from, to), self.world.now()),
                    "path {from} → {to}, {}",
                    self.story()
                );
                self.comparisons += 1;
            }
        }
    }

    fn log(&mut self, event: Arguments<'_>) {
        self.history
            .push(format!("{} s: {event}", self.world.seconds));
    }

    fn story(&self) -> String {
        format!("seed {}:\n{}", self.seed, self.history.join("\n"))
    }

    /// Asserts that all paths are right once the failures have ended.
    fn finish(&mut self) {
        self.world.seconds += 1;
        self.testbed.recover(&mut self.world);
        self.testbed.advance(&self.world);
        if T::IS_HELD {
            assert!(self.testbed.passes_status(&self.world), "{}", self.story());
        } else {
            self.refresh(false);
        }
        self.compare(|_, _| true);
    }
}

fn identity() -> TestbedIdentity {
    TestbedIdentity {
        kind: "testbed",
        name: "simulated".to_owned(),
        option: "",
        noun: "node",
    }
}

/// Runs the simulation with this number of `seeds`.
pub(crate) fn simulate<T: SimulatedTestbed>(seeds: u64) {
    let seeds = scaled(seeds);
    let (mut comparisons, mut failures) = (0, 0);
    for seed in 0..seeds {
        let mut simulation = Simulation::<T>::new(seed);
        (0..STEPS).for_each(|_| simulation.step());
        simulation.finish();

        comparisons += simulation.comparisons;
        failures += simulation.failures;
    }

    // The simulation proves nothing if all commands fail, or none does.
    assert!(comparisons > 50 * seeds, "{comparisons}");
    assert!(failures > seeds, "{failures}");
}
