//! Seeded sequences of changes. After each one, `ping` must agree with a model on every pair of
//! running nodes. `LONGHAUL_SEQUENCE_SEED` selects another sequence.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use super::{Running, Subject, Suite, fastest_ms, uniform_matrix, wait_until};
use crate::wait_within;

const NODES: usize = 3;

/// All delays are multiples of this, so a round trip that is less late is unambiguous.
const UNIT_MS: u32 = 30;

/// Number of ping runs in which a busy machine must let one reply be punctual.
const BATCHES: usize = 8;

/// Duration of a timed change.
const STAY: Duration = Duration::from_secs(4);

/// Time within which a timed change must have ended, even on a busy machine.
const STAY_TIMEOUT: Duration = Duration::from_secs(20);

/// A testbed of three nodes.
pub trait Mesh: Subject {
    /// Returns the name of each node, and its entry in a matrix.
    fn nodes(&self) -> [(&'static str, &'static str); NODES];

    /// Returns a `ping` command in node `from`, and the address of node `to`.
    fn ping_command(&self, from: usize, to: usize) -> (Command, String);

    /// Stops or starts a node.
    fn set_running(&mut self, _node: usize, _is_running: bool) {
        panic!("the nodes of this testbed always run");
    }

    /// Returns `true` if longhaul cannot tell a stopped node from an unreachable one.
    fn stopped_nodes_may_hold_cuts(&self) -> bool {
        false
    }

    /// Breaks the holder's connection to a node, and waits until it connects again.
    fn lose_connection(&mut self, _node: usize) {
        panic!("this testbed has no connections");
    }

    /// Runs later commands as the other of two operators, who share no state.
    fn switch_operator(&mut self) {
        panic!("this testbed has one operator");
    }

    /// Returns the options that select only these nodes.
    fn subset_options(&self, _names: &[&str]) -> String {
        panic!("this testbed has no subsets");
    }
}

/// A kind of step. The seed decides its nodes and values, and its place in the sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Set,
    Reset,
    Partition,
    HealOne,
    HealAll,
    /// Starts a timeline, and waits for its second step. Later changes meet the running replay.
    Timeline,
    Stop,
    Start,
    /// Stops and starts a node at once, for testbeds that forget the names of stopped ones.
    Restart,
    /// Makes a change with `--for`, and waits for its end.
    Deadline,
    /// Runs the commands that must change nothing.
    Observe,
    /// Needs [`Hold::Attached`], and all nodes running.
    LoseConnection,
    SwitchOperator,
    /// Changes a path with a command that selects only its two nodes, which must be running.
    SetInSubset,
}

/// The way in which the first delays are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    Attached,
    Detached,
}

type Path = (usize, usize);

#[derive(Debug, Default)]
struct Model {
    base_ms: u32,
    set_ms: BTreeMap<Path, u32>,
    /// The arguments of each partition, and its paths.
    partitions: BTreeMap<String, BTreeSet<Path>>,
    stopped: Option<usize>,
    /// True if the stopped node has missed a `heal` of its cut.
    has_missed_heal: bool,
    /// True if the stopped node has missed a `set --clear` of its rule.
    has_missed_clear: bool,
}

impl Model {
    fn one_way_ms(&self, path: Path, entries: [&str; NODES]) -> Option<u32> {
        let base = self.base_ms * u32::from(entries[path.0] != entries[path.1]);
        let is_cut = self.partitions.values().any(|paths| paths.contains(&path));
        (!is_cut).then(|| *self.set_ms.get(&path).unwrap_or(&base))
    }
}

struct Sequence<'a> {
    mesh: &'a mut dyn Mesh,
    model: Model,
    random: u64,
    history: Vec<String>,
    holder: Option<Running>,
}

/// Runs `rounds` rounds, each with every kind of change and the `extra` steps, in a seeded order.
/// A timed change follows. The testbed must start without delays, and ends without them.
pub fn check(mesh: &mut dyn Mesh, hold: Hold, extra: &[Step], rounds: usize) {
    let seed = std::env::var("LONGHAUL_SEQUENCE_SEED")
        .map_or(1, |text| text.parse().expect("a number as the seed"));
    let mut sequence = Sequence {
        mesh,
        model: Model::default(),
        random: seed,
        history: vec![format!("seed {seed}")],
        holder: None,
    };
    sequence.begin(hold);
    for _ in 0..rounds {
        for step in sequence.round(extra) {
            sequence.check_step(step);
        }
    }
    sequence.check_step(Step::Deadline);
    sequence.holder.take().map(Running::interrupt);
    sequence.run("clear");
}

impl Sequence<'_> {
    fn draw(&mut self, bound: usize) -> usize {
        // Knuth's linear congruential generator; only its high bits are good.
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.random >> 33).expect("31 bits") % bound
    }

    /// Interleaves three lists of steps, so that each step has something to act on.
    fn round(&mut self, extra: &[Step]) -> Vec<Step> {
        let mut steps = vec![
            Step::Partition,
            Step::Partition,
            Step::HealOne,
            Step::HealAll,
        ];
        for list in [&[Step::Set, Step::Reset, Step::Set], extra] {
            let mut places: Vec<usize> = list.iter().map(|_| self.draw(steps.len() + 1)).collect();
            places.sort_unstable();
            for (place, step) in places.into_iter().zip(list).rev() {
                steps.insert(place, *step);
            }
        }
        steps
    }

    fn check_step(&mut self, step: Step) {
        self.take(step);
        if let Some(problem) = self.disagreement() {
            panic!("{problem}, after:\n{}", self.history.join("\n"));
        }
    }

    fn start(&mut self, command: &str) -> Running {
        self.start_with(command, self.mesh.options())
    }

    fn start_with(&mut self, command: &str, options: &str) -> Running {
        self.history.push(format!("{command} {options}"));
        let mut suite = Suite {
            folder: self.mesh.folder(),
            subject: &mut *self.mesh,
            commands: self.history.len(),
        };
        suite.start(command, options)
    }

    fn run(&mut self, command: &str) -> String {
        let (code, output) = self.start(command).finish();
        assert_eq!(code, 0, "{}\n{output}", self.history.join("\n"));
        output
    }

    /// Starts a command that holds the delays, and waits until it prints `sign`.
    fn hold(&mut self, command: &str, sign: &str) {
        self.holder.take().map(Running::interrupt);
        let mut holder = self.start(command);
        wait_until(command, || {
            assert!(holder.exit_code().is_none(), "{}", holder.output());
            holder.output().contains(sign)
        });
        self.holder = Some(holder);
    }

    fn wait_for_status(&mut self, holds: impl Fn(&str) -> bool) {
        wait_until(&self.history.join("\n"), || {
            let (code, output) = self.start("status").finish();
            self.history.pop();
            code == 0 && holds(&output)
        });
    }

    fn begin(&mut self, hold: Hold) {
        let mut entries = self.mesh.nodes().map(|(_, entry)| entry).to_vec();
        entries.sort_unstable();
        entries.dedup();
        for delay in [UNIT_MS, 2 * UNIT_MS] {
            let matrix = uniform_matrix(&entries, delay.into());
            fs::write(self.mesh.folder().join(format!("{delay}.csv")), matrix)
                .expect("write a matrix");
        }
        self.model.base_ms = UNIT_MS;
        match hold {
            Hold::Attached => self.hold(
                &format!("apply @{UNIT_MS}.csv"),
                "press Ctrl-C to remove the delays",
            ),
            Hold::Detached => drop(self.run(&format!("apply @{UNIT_MS}.csv --for 20m"))),
        }
    }

    /// Draws two disjoint sides. Returns their names, and the paths from the first to the second.
    fn sides(&mut self) -> ([String; 2], BTreeSet<Path>) {
        let nodes = self.mesh.nodes();
        let (name, entry) = nodes[self.draw(NODES)];
        let first = [name, entry][self.draw(2)];
        let (inside, mut others): (Vec<usize>, Vec<usize>) =
            (0..NODES).partition(|node| nodes[*node].0 == first || nodes[*node].1 == first);
        if others.len() > 1 && self.draw(3) > 0 {
            others.remove(self.draw(2));
        }
        let second: Vec<&str> = others.iter().map(|node| nodes[*node].0).collect();
        let paths = inside
            .iter()
            .flat_map(|from| others.iter().map(|to| (*from, *to)));
        ([first.to_owned(), second.join(",")], paths.collect())
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Set => {
                let ([from, to], paths) = self.sides();
                let delay = [3, 4, 5][self.draw(3)] * UNIT_MS;
                self.run(&format!("set {from} {to} --delay {delay}ms"));
                self.model
                    .set_ms
                    .extend(paths.into_iter().map(|path| (path, delay)));
            }
            Step::Reset => self.clear_rules(),
            Step::Partition => self.partition(),
            Step::HealOne => {
                let (sides, paths) = self.model.partitions.pop_first().expect("a partition");
                self.heal(&format!("heal {sides}"), &paths);
            }
            Step::HealAll => {
                let healed = std::mem::take(&mut self.model.partitions);
                self.heal("heal", &healed.into_values().flatten().collect());
            }
            Step::Timeline => self.timeline(),
            Step::Deadline => self.deadline(),
            Step::Observe => self.observe(),
            Step::SetInSubset => self.set_in_subset(),
            Step::SwitchOperator => {
                self.history.push("(the operator changes)".to_owned());
                self.mesh.switch_operator();
            }
            Step::LoseConnection => {
                let node = self.draw(NODES);
                self.history.push(format!("(node {node} is disconnected)"));
                self.mesh.lose_connection(node);
                self.wait_for_status(|_| true);
            }
            Step::Restart => {
                self.take(Step::Stop);
                self.take(Step::Start);
            }
            Step::Stop => {
                let node = self.draw(NODES);
                self.history.push(format!("(node {node} stops)"));
                self.mesh.set_running(node, false);
                self.model.stopped = Some(node);
            }
            Step::Start => {
                let node = self.model.stopped.take().expect("a stopped node");
                self.history.push(format!("(node {node} starts)"));
                self.mesh.set_running(node, true);
                self.model.has_missed_heal = false;
                self.model.has_missed_clear = false;
                self.wait_for_status(|_| true);
            }
        }
    }

    fn heal(&mut self, command: &str, paths: &BTreeSet<Path>) {
        self.model.has_missed_heal |= paths
            .iter()
            .any(|(from, _)| self.model.stopped == Some(*from));
        self.undo(command, self.model.has_missed_heal);
    }

    fn clear_rules(&mut self) {
        self.model.has_missed_clear |= std::mem::take(&mut self.model.set_ms)
            .into_keys()
            .any(|(from, _)| self.model.stopped == Some(from));
        self.undo("set --clear", self.model.has_missed_clear);
    }

    /// Runs a command that ends rules. It fails if it cannot reach one of their senders.
    fn undo(&mut self, command: &str, misses_sender: bool) {
        let (code, output) = self.start(command).finish();
        let expected = i32::from(misses_sender && self.mesh.stopped_nodes_may_hold_cuts());
        assert_eq!(code, expected, "{}\n{output}", self.history.join("\n"));
    }

    fn set_in_subset(&mut self) {
        let from = self.draw(NODES);
        let to = (from + 1 + self.draw(NODES - 1)) % NODES;
        let [sender, receiver] = [from, to].map(|node| self.mesh.nodes()[node].0);
        let delay = 6 * UNIT_MS;
        let command = format!("set {sender} {receiver} --delay {delay}ms");
        let options = self.mesh.subset_options(&[receiver, sender]);
        let (code, output) = self.start_with(&command, &options).finish();
        assert_eq!(code, 0, "{}\n{output}", self.history.join("\n"));
        self.model.set_ms.insert((from, to), delay);
    }

    fn observe(&mut self) {
        self.run("status");
        for command in ["measure --probes 2", "watch --rounds 1"] {
            // The verdict on so few probes depends on the machine's load.
            let (code, output) = self.start(command).finish();
            assert!(
                matches!(code, 0 | 1),
                "{}\n{output}",
                self.history.join("\n")
            );
        }
    }

    fn deadline(&mut self) {
        let ([from, to], paths) = self.sides();
        let delay = 7 * UNIT_MS;
        let seconds = STAY.as_secs();
        let earliest_end = Instant::now() + STAY;
        self.run(&format!(
            "set {from} {to} --delay {delay}ms --for {seconds}s"
        ));
        let latest_end = Instant::now() + STAY;
        let history = self.history.join("\n");
        let lasting = self.model.set_ms.clone();
        self.model
            .set_ms
            .extend(paths.into_iter().map(|path| (path, delay)));
        while Instant::now() < latest_end {
            if let Some(problem) = self.disagreement() {
                assert!(
                    Instant::now() >= earliest_end,
                    "{problem}, after:\n{history}"
                );
            }
        }
        self.model.set_ms = lasting;
        wait_within(STAY_TIMEOUT, &history, || self.disagreement().is_none());
    }

    fn partition(&mut self) {
        let ([mut sides, second], mut paths) = self.sides();
        // Two paths mean that the second side is everyone else.
        if paths.len() == 1 || self.draw(3) == 0 {
            sides = format!("{sides} {second}");
        }
        if self.draw(3) == 0 {
            sides += " --one-way";
        } else {
            paths.extend(paths.clone().into_iter().map(|(from, to)| (to, from)));
        }
        if self.model.partitions.values().any(|known| *known == paths) {
            return self.partition();
        }
        let output = self.run(&format!("partition {sides} --json"));
        let running = paths
            .iter()
            .filter(|(from, to)| ![Some(*from), Some(*to)].contains(&self.model.stopped));
        assert_eq!(
            output.matches("\"cut\"").count(),
            running.count(),
            "{output}"
        );
        self.model.partitions.insert(sides, paths);
    }

    fn timeline(&mut self) {
        let now = self.model.base_ms;
        let next = 3 * UNIT_MS - now;
        let schedule = format!(
            "apiVersion: longhaul/v1
timeline:
  - {{at: 0s, matrix: {now}.csv}}
  - {{at: 500ms, matrix: {next}.csv}}
  - {{at: 15m, matrix: {now}.csv}}
"
        );
        fs::write(self.mesh.folder().join("steps.yaml"), schedule).expect("write a schedule");
        if self.mesh.is_lab() {
            self.hold("replay @steps.yaml", "replay on");
        } else {
            self.run("replay @steps.yaml --for 20m");
        }
        let step = format!("step 2 of 3 ({next}.csv");
        self.wait_for_status(|output| output.contains(&step) && !output.contains("replay on"));
        self.model.base_ms = next;
    }

    fn ping(&self, (from, to): Path) -> Child {
        let (mut command, address) = self.mesh.ping_command(from, to);
        command.args(super::PING.split(' ')).arg(address);
        command.stdout(Stdio::piped()).spawn().expect("start ping")
    }

    /// Describes a pair of nodes whose round trip contradicts the model. A reply that is early or
    /// crosses a cut counts at once, as load can only make replies late.
    fn disagreement(&self) -> Option<String> {
        let entries = self.mesh.nodes().map(|(_, entry)| entry);
        let mut open = vec![(0, 1), (1, 2), (2, 0)];
        open.retain(|(a, b)| ![Some(*a), Some(*b)].contains(&self.model.stopped));
        for batch in 1..=BATCHES {
            let pings: Vec<_> = open.drain(..).map(|pair| (pair, self.ping(pair))).collect();
            for ((a, b), ping) in pings {
                let output = ping.wait_with_output().expect("wait for ping").stdout;
                let measured = fastest_ms(&String::from_utf8_lossy(&output));
                let legs = [(a, b), (b, a)].map(|path| self.model.one_way_ms(path, entries));
                let expected = legs
                    .into_iter()
                    .sum::<Option<u32>>()
                    .map_or(f64::INFINITY, f64::from);
                let is_late = measured > expected + f64::from(UNIT_MS - 1);
                if measured < expected || (is_late && batch == BATCHES) {
                    return Some(format!(
                        "node {a} to {b} takes {measured} ms, not {expected}"
                    ));
                }
                if is_late {
                    open.push((a, b));
                }
            }
        }
        None
    }
}
