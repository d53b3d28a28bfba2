//! Runs the agents' and the recorder's logic through seeded interruptions.
#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::json;

use super::measurement_status::{drop_departed, measured_paths, node_index, result};
use crate::latency_matrix::latencies;
use crate::node_latencies::{LatenciesObject, NodeLatenciesSpec, Peer, read_row};
use crate::peer_selection::{MeasuringAgent, peers_of};
use crate::recorded_paths::{PendingSample, RecordedPaths};
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{ProbeReport, SentProbe};

const NODES: [&str; 4] = ["a", "b", "c", "d"];
/// The only path that really loses its packets.
const CUT: (&str, &str) = ("a", "b");
const STEP: Duration = Duration::from_secs(20);
const STEPS_PER_INTERVAL: u32 = 3;
const INTERRUPTED_STEPS: u32 = 90;

fn time(step: u32) -> SystemTime {
    SystemTime::UNIX_EPOCH + STEP * step
}

/// Returns a round trip that is unique to its time, so that a repeated value shows.
fn round_trip(at: SystemTime) -> Rtt {
    Rtt::from_micros(1_000 + at.duration_since(time(0)).unwrap().as_secs())
}

#[derive(Default)]
struct Model {
    agents: Vec<MeasuringAgent>,
    started_pods: u32,
    peers: BTreeMap<String, Vec<Peer>>,
    objects: BTreeMap<String, LatenciesObject>,
    recorded: RecordedPaths,
    file: Vec<PendingSample>,
}

impl Model {
    fn stop_agent(&mut self, node: &str) {
        self.agents.retain(|agent| agent.node != node);
    }

    fn restart_agent(&mut self, node: &str) {
        self.stop_agent(node);
        self.started_pods += 1;
        self.agents.push(MeasuringAgent {
            node: node.to_owned(),
            address: self.started_pods.to_be_bytes().into(),
        });
    }

    fn refresh(&mut self) {
        self.peers.extend(peers_of(&self.agents, 0));
    }

    fn probe(&self, node: &str, peers: &[Peer], at: SystemTime) -> ProbeReport {
        let sent = peers.iter().enumerate().map(|(position, peer)| {
            let is_answered = (node, peer.node.as_str()) != CUT
                && self
                    .agents
                    .iter()
                    .any(|agent| agent.address == peer.address);
            SentProbe {
                to: position + usize::from(position >= node_index(peers, node)),
                seq: 0,
                tx_ns: 0,
                rx_ns: is_answered.then(|| round_trip(at).as_nanos()),
            }
        });
        ProbeReport {
            sent: sent.collect(),
            ..ProbeReport::default()
        }
    }

    fn measure(&mut self, at: SystemTime) {
        for MeasuringAgent { node, .. } in &self.agents {
            let Some(peers) = self.peers.get(node) else {
                continue;
            };
            let mut paths = measured_paths(peers, node, &self.probe(node, peers, at));
            drop_departed(&mut paths, peers, &self.agents);
            let spec = NodeLatenciesSpec {
                interval: Span::from_secs(60),
                probes: 1,
                peers: peers.clone(),
            };
            let status = result(&spec, &paths, None, at, &[]);
            let object = json!({"metadata": {"name": node}, "spec": spec, "status": status});
            self.objects
                .insert(node.clone(), read_row(&object).0.unwrap());
        }
    }

    fn append(&mut self, lines: Vec<PendingSample>) {
        for line in lines {
            self.recorded
                .add(line.at, &line.from, &line.to, line.result.is_none());
            self.file.push(line);
        }
    }

    fn record(&mut self, now: SystemTime) {
        let objects: Vec<_> = self.objects.values().cloned().collect();
        for path in latencies(&objects, now).rounds {
            assert_eq!(path.lost > 0, (&*path.from, &*path.to) == CUT);
        }
        let lines = self.recorded.pending(&objects, &[], now);
        self.append(lines);
    }

    fn interrupt(&mut self, random: &mut ChaCha8Rng) {
        let node = NODES[random.next_u32() as usize % NODES.len()];
        match random.next_u32() % 10 {
            0..=2 => self.restart_agent(node),
            3 => self.stop_agent(node),
            4 => {
                self.stop_agent(node);
                self.peers.remove(node);
                self.objects.remove(node);
            }
            5 => {
                // A new command knows only the file.
                self.recorded = RecordedPaths::default();
                let lines = std::mem::take(&mut self.file);
                self.append(lines);
            }
            _ => self.refresh(),
        }
    }
}

fn recording(seed: u64) -> Vec<PendingSample> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut model = Model::default();
    for step in 0..INTERRUPTED_STEPS + 2 * STEPS_PER_INTERVAL {
        let is_calm = step >= INTERRUPTED_STEPS;
        if step.is_multiple_of(INTERRUPTED_STEPS) {
            for node in NODES {
                model.restart_agent(node);
            }
        } else if is_calm {
            model.refresh();
        } else {
            model.interrupt(&mut random);
        }
        if step.is_multiple_of(STEPS_PER_INTERVAL) {
            model.measure(time(step));
        }
        let now = time(step) + STEP / 2;
        match random.next_u32() % 5 {
            // The API server fails.
            0 if !is_calm => model.append(model.recorded.pending_gaps(now)),
            // The recording machine is suspended.
            1 if !is_calm => {}
            _ => model.record(now),
        }
    }
    model.file
}

#[test]
fn interruptions_are_gaps_and_only_an_outage_is_loss() {
    for seed in 0..20 {
        let file = recording(seed);
        let mut seen = BTreeSet::new();
        let mut resumed = BTreeSet::new();
        for line in &file {
            let path = (&*line.from, &*line.to);
            assert!(seen.insert((line.at, path)), "seed {seed}: {line:?} twice");
            if let Some((_, found)) = &line.result {
                let expected = if path == CUT {
                    (None, 1)
                } else {
                    (Some(round_trip(line.at)), 0)
                };
                assert_eq!((found.p50, found.lost), expected, "seed {seed}: {line:?}");
                resumed.extend((line.at > time(INTERRUPTED_STEPS)).then_some(path));
            }
        }
        assert_eq!(resumed.len(), 12, "seed {seed}");
        assert!(file.iter().any(|line| line.result.is_none()), "seed {seed}");
    }
}
