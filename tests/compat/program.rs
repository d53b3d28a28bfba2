//! A user's program for the Rust API of 0.2.0, whose types now convert to the engine's.
//!
//! This file uses only that API, so it also compiles as `tests/program.rs` of commit b4d275b7.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use longhaul::agent::protocol::{
    Applied, Compared, NodeStatus, ReplayOrder, ReplayStep, Request, Response, TakeUp, Traffic,
};
use longhaul::agent::replay::{Replay, Switching, now_ns};
use longhaul::intended::{Intended, PathChanges, PathRule};
use longhaul::kubernetes::{NodeDelaysSpec, Task};
use longhaul::matrix::{DelayMatrix, ReadOptions};
use longhaul::measure::{Clocks, LargeReport, Pattern};
use longhaul::shaping::{
    Abilities, Backend, BackendChoice, Bucket, Distribution, Downlink, Impairment, Jitter, Link,
    Loss, Operation, OwnTable, PathDice, Queue, Row, Setting, ShapingError, Share, State, desired,
};
use longhaul::tc::{self, ApplyError, FakeTc, TcError, TrafficControl};
use longhaul::testbed::judgement::{Faults, Known};
use longhaul::testbed::{
    Answers, Begun, MeasureOptions, Measured, OperationError, Rehearsed, StateOfReplay, Testbed,
    TestbedError,
};
use longhaul::timeline::{Timeline, parse_trace};
use longhaul::topology::{Node, NodeName};
use longhaul::units::{Delay, Probability, Span};
use serde_json::json;

fn names() -> Vec<NodeName> {
    vec!["a".parse().unwrap(), "b".parse().unwrap()]
}

fn nodes() -> Vec<Node> {
    let nodes = names().into_iter().zip(1..).map(|(name, host)| Node {
        name,
        ipv4: Some([192, 0, 2, host].into()),
        ipv6: None,
        networks: Vec::new(),
    });
    nodes.collect()
}

fn link() -> Link {
    Link {
        rate: "8mbit".parse().unwrap(),
        queue: Queue::DEFAULT,
    }
}

fn impairment() -> Impairment {
    Impairment {
        delay: Delay::from_millis(20),
        jitter: Jitter {
            span: Span::from_millis(2),
            distribution: Distribution::Normal,
            correlation: Probability::ZERO,
        },
        loss: Loss::None,
        duplicate: Share::default(),
        corrupt: Share::default(),
        reorder: None,
        rate: Some("1mbit".parse().unwrap()),
        queue: Some(Queue::Packets(30)),
        uplink: Some(link()),
        seed: None,
        stream: 0,
    }
}

fn row(impairment: Impairment) -> Row {
    Row::of_paths(&nodes(), 0, |_| impairment)
}

/// Loads an impairment file for two nodes that are 20 ms apart.
pub(crate) fn load(rules: &str) -> Intended {
    let file = format!("apiVersion: longhaul/v1\nmatrix: net.csv\n{rules}\n");
    let read = |path: &Path| {
        let is_matrix = path.ends_with("net.csv");
        Ok(if is_matrix {
            ",a,b\na,0,20\nb,20,0\n"
        } else {
            &file
        }
        .into())
    };
    Intended::load(Path::new("net.yaml"), ReadOptions::default(), read).unwrap()
}

#[test]
fn impairment_keeps_its_text_and_json() {
    let path = impairment();
    assert_eq!(path.checked(), Ok(path));
    assert!(Impairment { rate: None, ..path }.checked().is_err());
    assert_eq!(
        path.to_string(),
        "20ms jitter 2ms normal rate 1mbit queue 30 uplink 8mbit queue 100ms"
    );
    assert_eq!(json!(path)["queue"], json!({"packets": 30}));
    assert_eq!(
        serde_json::from_value::<Impairment>(json!(path)).unwrap(),
        path
    );
}

#[test]
fn queue_has_three_variants() {
    let size = |text: &str| match text.parse().ok()? {
        Queue::Time(wait) => Some(wait.as_nanos()),
        Queue::Packets(count) => Some(count.into()),
        Queue::Bytes(count) => Some(count),
    };
    assert_eq!(
        ["1ms", "7", "2kB", "codel"].map(size),
        [Some(1_000_000), Some(7), Some(2_000), None]
    );
}

/// The only test with tables, because `keep_only` affects the whole process.
#[test]
fn own_table_is_a_handle_that_rows_carry() {
    let table = OwnTable::new("late", vec![8_192; 64]).unwrap();
    let mut path = Impairment::delay(Delay::from_millis(20));
    path.jitter.span = Span::from_millis(2);
    path.jitter.distribution = Distribution::Own(table);
    let netem = path.netem();
    assert_eq!(netem.marked(netem.mark()), netem);
    assert_eq!(PathDice::seeded(&netem, 1).delays(&netem), 22_000_000);
    tc::impair(&mut FakeTc::new(), &row(path), Backend::Netem, &abilities()).unwrap();

    let written = json!(row(path));
    OwnTable::keep_only(&BTreeSet::new());
    assert_eq!(&*table.name(), "");
    let read: Row = serde_json::from_value(written).unwrap();
    assert_eq!(read.own_tables().next(), Some(table));
    assert_eq!(&*table.entries(), [8_192; 64]);
}

#[test]
fn paths_pass_from_a_file_to_a_cluster_object() {
    let intended = load("paths: [{from: a, to: b, rate: 1mbit, queue: 30}]");
    assert_eq!(intended.path(0, 1).queue, Some(Queue::Packets(30)));
    let changes = PathChanges {
        queue: Some(Queue::Bytes(9_000)),
        ..PathChanges::default()
    };
    let set = PathRule::new(["a", "b"], false, &changes)
        .on_rows(&nodes(), &intended.rows(&nodes()), intended.regions())
        .unwrap();
    assert_eq!(set.paths[0].before.all.queue, Some(Queue::Packets(30)));
    let spec = NodeDelaysSpec {
        permanent: true,
        ..NodeDelaysSpec::of(&set.rows[0], |_| None)
    };
    match spec.task(std::time::UNIX_EPOCH).unwrap() {
        Task::Delay(row, ..) => assert_eq!(row.paths[0].impairment.queue, changes.queue),
        Task::Expired | Task::Suspended => panic!("the delays are permanent"),
    }
}

fn abilities() -> Abilities {
    Abilities::all()
}

struct Kernel(State);

impl TrafficControl for Kernel {
    fn current(&mut self) -> Result<State, TcError> {
        Ok(self.0.clone())
    }

    fn execute(&mut self, operations: &[Operation]) -> Result<(), TcError> {
        for operation in operations {
            match *operation {
                Operation::Add(key, setting) | Operation::Change(key, setting) => {
                    self.0.insert(key, setting)
                }
                Operation::Delete(key) => self.0.remove(&key),
            };
        }
        Ok(())
    }
}

#[test]
fn own_traffic_control_gets_the_desired_state() {
    let mut row = Row {
        downlink: Some(Downlink::of(link(), &nodes(), 0)),
        ..row(impairment())
    };
    let mut kernel = Kernel(State::default());
    let desired = desired(&row, Backend::Userspace, &abilities(), &kernel.0).unwrap();
    tc::impair(&mut kernel, &row, Backend::Userspace, &abilities()).unwrap();
    assert_eq!(kernel.0.first_difference(&desired), None);
    let bucket = Setting::Bucket(Bucket {
        rate: link().rate,
        limit: 101_514,
    });
    assert!(kernel.0.iter().any(|(_, setting)| *setting == bucket));
    assert_eq!(tc::apply(&mut kernel, &desired).unwrap().operations, 0);

    row.paths[0].impairment.rate = None;
    let error = tc::impair(&mut kernel, &row, Backend::Userspace, &abilities()).unwrap_err();
    assert!(matches!(
        error,
        ApplyError::Shaping(ShapingError::Nonsense { .. })
    ));
}

struct Agents {
    nodes: Vec<Node>,
    rows: Vec<Row>,
}

impl Testbed for Agents {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(usize, Request)>) -> Result<Answers, TestbedError> {
        let answers = requests.into_iter().map(|(node, request)| match request {
            Request::Ready if node == 1 => Ok(Response::Ready { now_realtime_ns: 0 }),
            Request::Apply { row, backend: _ } => {
                self.rows[node] = row;
                Ok(Response::Applied(Applied {
                    backend: Backend::Userspace,
                    reason: String::new(),
                    operations: 1,
                }))
            }
            Request::Status => Ok(Response::Status(Box::new(NodeStatus {
                backend: Some(Backend::Userspace),
                row: self.rows[node].clone(),
                differences: Vec::new(),
                traffic: Some(Traffic {
                    dropped: 3,
                    ..Traffic::default()
                }),
                restarts: Vec::new(),
                replay: None,
            }))),
            _ => Err("no answer".to_owned()),
        });
        Ok(answers.collect())
    }
}

#[test]
fn own_testbed_has_the_operations_of_all_testbeds() {
    let testbed: &mut dyn Testbed = &mut Agents {
        nodes: nodes(),
        rows: vec![Row::default(); 2],
    };
    let rows = vec![row(impairment()), Row::default()];
    testbed
        .apply(rows.clone(), &[BackendChoice::Auto; 2])
        .unwrap();
    let known = Known::of(testbed).unwrap();
    assert_eq!(known.statuses[0].row, rows[0]);
    assert_eq!(
        known
            .statuses
            .iter()
            .map(Faults::of)
            .sum::<Faults>()
            .dropped,
        6
    );

    testbed
        .change(|_, statuses| Ok::<_, OperationError>((vec![statuses[0].row.clone(); 2], ())))
        .unwrap();
    let mut reachable = testbed.present().unwrap();
    assert_eq!(reachable.among(vec!['a', 'b']), ['b']);
    assert_eq!(reachable.failures().len(), 1);
    assert_eq!(reachable.testbed().status().unwrap()[0].row, rows[0]);
}

/// The other methods of `dyn Testbed`, which `tests/compat/api` cannot see in rustdoc's JSON.
#[allow(dead_code)]
fn testbed_signatures(
    testbed: &mut dyn Testbed,
    matrix: &DelayMatrix,
    timeline: &Timeline,
    options: MeasureOptions,
    pattern: Pattern,
) {
    type Done<T> = Result<T, OperationError>;
    type Each<T> = Result<Vec<T>, TestbedError>;
    let _: Done<Abilities> = testbed.abilities();
    let _: Done<usize> = testbed.clear();
    let _: Each<Result<NodeStatus, String>> = testbed.statuses();
    let _: Done<Vec<Compared>> = testbed.compare(vec![Row::default()], &[]);
    let _: Done<()> = testbed.keep_for(Duration::ZERO);
    let _: Done<Vec<Applied>> = testbed.apply_matrix(matrix, &[]);
    let _: Done<Vec<LargeReport>> = testbed.send_large(false, &[(0, 1)], &[]);
    let _: Done<Measured> = testbed.measure(options, &|_| ());
    let _: Done<Measured> = testbed.measure_among(&BTreeSet::new(), options, &|_| ());
    let _: Done<Measured> = testbed.measure_from(options, pattern, 0);
    let _: Done<()> = testbed.finish_measuring(0);
    let _: Done<Vec<Rehearsed>> = testbed.order_replay("", timeline, &[]);
    let _: Done<u64> = testbed.common_start();
    let _: Done<Begun> = testbed.begin_replay();
    let _: Done<Begun> = testbed.begin_replay_at(&Clocks::One, 0);
    let _: Each<StateOfReplay> = testbed.switches(&[0], 0);
    let _: Each<StateOfReplay> = testbed.stop_replay(&[0]);
}

struct Switch(mpsc::Sender<Delay>);

impl Switching for Switch {
    fn prepare(&mut self, row: &Row) -> Result<usize, String> {
        self.0.send(row.paths[0].impairment.delay).unwrap();
        Ok(1)
    }

    fn switch(&mut self) -> Result<u64, String> {
        Ok(now_ns())
    }
}

#[test]
fn trace_is_replayed_on_own_node() {
    let text = "time,from,to,delay\n0s,a,b,10ms\n0s,b,a,10ms\n1s,a,b,30ms\n";
    let last = Delay::from_millis(30);
    let trace = parse_trace("trace.csv", text).unwrap();
    assert_eq!(trace.entries()[2].does, Impairment::delay(last));
    let timeline = Timeline::of_trace(names(), &trace).unwrap();
    let copy = timeline.clone();
    assert_eq!(timeline.steps()[1].paths.get((0, 1)).unwrap().delay, last);
    assert_eq!(timeline, copy);

    let steps = timeline.steps().iter().zip(timeline.rows_of(&nodes(), 0));
    let order = ReplayOrder {
        name: String::new(),
        steps: steps
            .map(|(step, change)| ReplayStep {
                at: step.at,
                name: String::new(),
                change,
            })
            .collect(),
        pace: timeline.pace(),
        backend: BackendChoice::Auto,
    };
    let (sender, prepared) = mpsc::channel();
    let mut replay = Replay::default();
    assert_eq!(replay.rows().count(), 0);
    let taken = TakeUp {
        order,
        start_realtime_ns: now_ns() - 2_000_000_000,
        before: None,
        gaps: Vec::new(),
    };
    replay
        .take_up(Arc::new(Mutex::new(Switch(sender))), taken)
        .unwrap();
    assert_eq!(prepared.try_recv(), Ok(last));
    assert_eq!(replay.rows().count(), 2);
}
