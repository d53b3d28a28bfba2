//! Tests that a sequence of changes gives the same packets with `auto` as with the line alone.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::user::User;
use super::{script, users};

const TOLERANCE_MS: f64 = 0.1;
/// The time between two packets of `changes.py`.
const GAP_MS: f64 = 10.0;
/// The time from the start of one of its replays until the last step shows.
const REPLAY_MS: f64 = 900.0 + 404.0;

#[derive(Debug, Deserialize)]
struct Change {
    /// The first packet after the command's start.
    packet: u32,
    command: Vec<String>,
    delay_ms: f64,
    backend: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Run {
    sent: usize,
    changes: Vec<Change>,
    /// The packets in the order of their arrival, each with its delay in milliseconds.
    arrivals: Vec<(u32, f64)>,
}

impl Run {
    fn new(user: &User, seed: u64, line: &str) -> Self {
        let command = format!("python3 changes.py {seed}");
        let [json, _] = script(user, &["--virtual", "--line", line], &command, 0);
        serde_json::from_str(&json).unwrap()
    }

    fn delays(&self) -> BTreeMap<u32, f64> {
        self.arrivals.iter().copied().collect()
    }

    fn order_without(&self, left_out: &BTreeSet<u32>) -> Vec<u32> {
        let packets = self.arrivals.iter().map(|(packet, _)| *packet);
        packets.filter(|it| !left_out.contains(it)).collect()
    }

    /// Returns each change with the backend before it.
    fn steps(&self) -> impl Iterator<Item = (Option<&str>, &Change)> {
        let later = self.changes.iter().map(|change| change.backend.as_deref());
        [Some("netem")].into_iter().chain(later).zip(&self.changes)
    }
}

/// Returns `true` if `packet` was sent while the line took over from netem. The shorter delay then
/// begins later by at most the old delay, and needs as long again to show. If it is the first step
/// of a replay, all steps are that much later.
fn is_in_handover(run: &Run, delays: &BTreeMap<u32, f64>, packet: u32) -> bool {
    run.steps().any(|(before, change)| {
        if before == Some("userspace") || change.backend.as_deref() != Some("userspace") {
            return false;
        }

        let old_ms = delays[&(change.packet + 1)];
        let since_ms = (f64::from(packet) - f64::from(change.packet)) * GAP_MS;
        let is_late_replay = change.command[0] == "replay" && change.delay_ms + 1.0 < old_ms;
        let window = 0.0..2.0 * old_ms + if is_late_replay { REPLAY_MS } else { 0.0 };
        // A timed change has a second switch, at its end.
        let is_timed = change.command.contains(&"--for".to_owned());
        window.contains(&since_ms) || (is_timed && window.contains(&(since_ms - 1e3)))
    })
}

#[test]
fn automatic_backend_follows_changes_like_the_line() {
    let user = users().swap_remove(0);
    user.write("net.csv", "a,b\n0,61\n0,0\n");
    user.write("changes.py", include_str!("changes.py"));

    let seeds = longhaul_model::seeds(0..10);
    let mut on_netem = BTreeSet::new();
    for seed in seeds.clone() {
        let [auto, line] = ["auto", "central"].map(|line| Run::new(&user, seed, line));
        let context = format!("seed {seed}: {:?}", auto.changes);
        assert_eq!(auto.arrivals.len(), auto.sent, "{context}");

        let delays = auto.delays();
        // A packet without a delay overtakes the others, so a later step to 0 ms changes the order.
        let mut undelayed_once = BTreeSet::new();
        for (packet, expected) in line.delays() {
            let found = delays[&packet];
            if (found - expected).abs() <= TOLERANCE_MS {
                continue;
            }
            assert!(
                is_in_handover(&auto, &delays, packet),
                "packet {packet} took {found} ms, not {expected} ms; {context}"
            );
            if found.min(expected) <= TOLERANCE_MS {
                undelayed_once.insert(packet);
            }
        }
        assert!(
            auto.order_without(&undelayed_once) == line.order_without(&undelayed_once),
            "another order; {context}"
        );

        let from_netem = auto.steps().filter(|(before, _)| *before == Some("netem"));
        on_netem.extend(from_netem.map(|(_, change)| change.command[0].clone()));
    }
    assert!(seeds.count() < 10 || on_netem.len() == 4, "{on_netem:?}");
}
