//! Kills the agent's four processes (front, keeper, worker and watchdog), alone and in pairs, a
//! hundred times at random points in a sequence of apply requests. No longhaul state may outlive
//! the lease, and delays that are still wanted must be restored.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::node::{Node, ROLES, eventually};
use super::session::{Session, lease, row, send, slow};

/// Total number of kill rounds, divided among the hosts that are tested in parallel.
const ROUNDS: u64 = 100;
const HOSTS: u64 = 4;

/// Seed for the random times at which processes are killed. `LONGHAUL_CRASH_SEED` overrides it.
const SEED: u64 = 20_261_122;

/// The sets of agent processes to kill, by index: each process alone, and every pair.
const VICTIMS: [&[usize]; 10] = [
    &[0],
    &[1],
    &[2],
    &[3],
    &[0, 1],
    &[0, 2],
    &[0, 3],
    &[1, 2],
    &[1, 3],
    &[2, 3],
];
const FRONT: usize = 0;
const KEEPER: usize = 1;

/// A `SplitMix64` generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut number = self.0;
        number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (number ^ number >> 31) % limit
    }
}

#[test]
fn random_kills_leave_consistent_state() {
    skip_without_namespaces!();
    let seed = std::env::var("LONGHAUL_CRASH_SEED").map_or(SEED, |text| text.parse().unwrap());
    println!("seed {seed}");
    let longest = std::thread::scope(|scope| {
        let hosts: Vec<_> = (0..HOSTS)
            .map(|host| scope.spawn(move || run_host(host, seed)))
            .collect();
        hosts
            .into_iter()
            .map(|host| host.join().unwrap())
            .max()
            .unwrap()
    });
    println!("the longest time until nothing was left: {longest:?}");
}

/// Runs a quarter of the kill rounds on a separate test host. Hosts differ in whether they use a
/// user namespace and whether the interface has third-party qdiscs. Returns the longest clean-up
/// time.
fn run_host(host: u64, seed: u64) -> Duration {
    let unprivileged = host.is_multiple_of(2);
    let node = if host < HOSTS / 2 {
        Node::with_foreign_state(unprivileged)
    } else {
        Node::new(unprivileged)
    };
    let mut rng = Rng(seed.wrapping_add(host));
    let before = node.snapshot();
    let mut longest = Duration::ZERO;
    let rounds = if slow() { ROUNDS / 5 } else { ROUNDS };
    for round in (0..rounds).filter(|round| round % HOSTS == host) {
        let victims = VICTIMS[usize::try_from(round / HOSTS).unwrap() % VICTIMS.len()];
        let what = format!("seed {seed}, round {round}, ends {victims:?}");
        longest = longest.max(run_round(&node, victims, &mut rng, &what));
        assert_eq!(node.snapshot(), before, "{what}");
    }
    longest
}

/// Kills `victims` once, and returns the time until no longhaul process is left.
fn run_round(node: &Node, victims: &[usize], rng: &mut Rng, what: &str) -> Duration {
    let mut session = Session::start(node, lease(2000));
    let ready = session.ask(&json!("ready"));
    assert!(ready.get("ready").is_some(), "{what}");
    let targets: Vec<i32> = victims
        .iter()
        .map(|role| match *role {
            FRONT => session.pid(),
            role => node.process(ROLES[role - 1]),
        })
        .collect();
    let mut pending: BTreeMap<u64, Value> = BTreeMap::new();
    let applies = rng.below(5) + 1;
    for _ in 0..applies {
        let request = row(rng.below(50) + 1, rng.below(60) + 1);
        pending.insert(session.send(&request), request);
    }
    let instant = Instant::now() + Duration::from_micros(rng.below(40_000));
    let gap = Duration::from_micros(rng.below(4_000));
    for (index, target) in targets.iter().enumerate() {
        let due = instant + gap * u32::try_from(index).unwrap();
        while Instant::now() < due {
            std::hint::spin_loop();
        }
        send(*target, Signal::SIGKILL);
    }
    let ended = Instant::now();
    if !victims.contains(&FRONT) {
        let last = collect_answers(&session, pending, what);
        if !victims.contains(&KEEPER) {
            assert_in_place(&mut session, last.as_ref(), what);
        }
    }
    let (code, stderr) = session.end();
    let expected =
        (!victims.contains(&FRONT)).then_some(if victims.contains(&KEEPER) { 2 } else { 0 });
    assert_eq!(code, expected, "{what}: {stderr}");
    eventually(what, || {
        ROLES.iter().all(|name| node.processes(name).is_empty())
    });
    ended.elapsed()
}

/// Reads the answers to all pending requests and returns the last request that was applied.
fn collect_answers(
    session: &Session,
    mut pending: BTreeMap<u64, Value>,
    what: &str,
) -> Option<Value> {
    let mut last = None;
    while !pending.is_empty() {
        let answer = session
            .next()
            .unwrap_or_else(|| panic!("{what}: the end came before the answers to {pending:?}"));
        let request = pending.remove(&answer["id"].as_u64().unwrap()).unwrap();
        let response = &answer["response"];
        if response.get("applied").is_some() {
            last = Some(request);
        } else {
            let message = &response["failed"]["message"];
            assert!(message.is_string(), "{what}: {answer}");
        }
    }
    last
}

fn delays(row: &Value) -> Vec<Value> {
    row["paths"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|path| path["impairment"]["delay"].clone())
        .collect()
}

/// Waits until the most recently applied delays are in effect again, regardless of which process
/// was killed.
fn assert_in_place(session: &mut Session, last: Option<&Value>, what: &str) {
    let wanted = last.map_or_else(Vec::new, |request| {
        delays(&request["apply"]["intent"]["base"])
    });
    eventually(what, || {
        let status = session.status();
        status["differences"] == json!([]) && delays(&status["intent"]["base"]) == wanted
    });
}
