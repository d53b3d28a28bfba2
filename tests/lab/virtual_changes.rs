//! Tests that a sequence of changes gives the same packets with `auto` as with the line alone.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::user::User;
use super::{script, users};

const TOLERANCE_MS: f64 = 0.1;
/// The time between two packets of `changes.py`.
const GAP_MS: f64 = 10.0;

#[derive(Debug, Deserialize)]
struct Change {
    /// The first packet after the command's start.
    packet: u32,
    command: Vec<String>,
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

    fn order(&self) -> Vec<u32> {
        self.arrivals.iter().map(|(packet, _)| *packet).collect()
    }

    /// Returns each change with the backend before it.
    fn steps(&self) -> impl Iterator<Item = (Option<&str>, &Change)> {
        let later = self.changes.iter().map(|change| change.backend.as_deref());
        [Some("netem")].into_iter().chain(later).zip(&self.changes)
    }
}

/// Returns `true` if `packet` was sent while the line took over from netem. The shorter delay then
/// begins later by at most the old delay, and needs as long again to show.
fn is_in_handover(run: &Run, delays: &BTreeMap<u32, f64>, packet: u32) -> bool {
    run.steps().any(|(before, change)| {
        let old_ms = delays[&(change.packet + 1)];
        let since_ms = f64::from(packet) * GAP_MS - f64::from(change.packet) * GAP_MS;
        // A timed change has a second switch, at its end.
        let end_ms = if change.command.contains(&"--for".to_owned()) {
            1e3
        } else {
            0.0
        };
        (before, change.backend.as_deref()) != (Some("userspace"), Some("userspace"))
            && change.backend.as_deref() == Some("userspace")
            && [0.0, end_ms]
                .iter()
                .any(|start| (0.0..2.0 * old_ms).contains(&(since_ms - start)))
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
        assert!(auto.order() == line.order(), "another order; {context}");

        let delays: BTreeMap<u32, f64> = auto.arrivals.iter().copied().collect();
        for (packet, expected) in line.arrivals {
            let found = delays[&packet];
            assert!(
                (found - expected).abs() <= TOLERANCE_MS || is_in_handover(&auto, &delays, packet),
                "packet {packet} took {found} ms, not {expected} ms; {context}"
            );
        }
        let from_netem = auto.steps().filter(|(before, _)| *before == Some("netem"));
        on_netem.extend(from_netem.map(|(_, change)| change.command[0].clone()));
    }
    assert!(seeds.count() < 10 || on_netem.len() == 4, "{on_netem:?}");
}
