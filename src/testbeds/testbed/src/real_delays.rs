//! [`RealDelays`]: the latency that the network between hosts has by itself, to which applied
//! delays add.
//!
//! It can only be measured before they are applied, so each host keeps that of its paths. The
//! agents of a cluster keep no members, so theirs is in a file next to the lab directories.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::port::ConnectedTestbed;
use crate::runtime_folder::{check_entry, entry, make_root, remove_root, root};
use crate::{MeasureOptions, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::storage;
use longhaul_core::topology::Node;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{BaselineMatrix, ProbeSample, subtract_base};

/// Shorter round trips are no larger than the error of their measurement, and are ignored.
const MIN_RTT: Rtt = Rtt::from_nanos(1_000_000);

/// Peers are probed one after another, so the interval shrinks to reach all within this time.
const ONE_PASS: Span = Span::from_millis(100);
const MIN_INTERVAL: Span = Span::from_millis(2);

const OPTIONS: MeasureOptions = MeasureOptions {
    probes: 3,
    warm_up: 1,
    interval: Span::from_millis(8),
    grace: Span::from_millis(1_000),
    ipv6: false,
    run: 2,
};

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RealDelays {
    nodes: Vec<Node>,
    /// The samples of the paths that have a latency of their own.
    pub samples: Vec<ProbeSample>,
}

impl RealDelays {
    /// Selects from the `samples` of a measurement without delays.
    pub fn from_samples(nodes: &[Node], samples: &[ProbeSample]) -> Self {
        let mut shortest = BTreeMap::new();
        for (sample, rtt) in samples
            .iter()
            .filter_map(|sample| Some((sample, sample.rtt?)))
        {
            let known = shortest.entry((sample.from, sample.to)).or_insert(rtt);
            *known = rtt.min(*known);
        }
        let samples = samples.iter().filter(|sample| {
            (shortest.get(&(sample.from, sample.to))).is_some_and(|rtt| *rtt >= MIN_RTT)
        });
        Self {
            nodes: nodes.to_vec(),
            samples: samples.copied().collect(),
        }
    }

    /// Measures the latency of the paths between hosts that have no delays yet. The agents get it
    /// with the next change.
    pub fn record(testbed: &mut ConnectedTestbed) -> Result<(), TestbedError> {
        if !testbed.has_real_network() {
            return Ok(());
        }
        let statuses = testbed.testbed().statuses()?;
        let mut baselines = unmeasured_paths(testbed.nodes(), &statuses);
        let needs_file = !testbed.has_members();
        if baselines.is_empty() || needs_file && testbed.has_delays()? {
            return Ok(());
        }
        Self::forget(testbed);
        let options = MeasureOptions {
            ipv6: testbed.nodes().iter().any(|node| node.ipv4.is_none()),
            interval: Span::from_nanos(ONE_PASS.as_nanos() / statuses.len() as u64)
                .clamp(MIN_INTERVAL, OPTIONS.interval),
            ..OPTIONS
        };
        // Delays can be applied to hosts that cannot be probed. `measure` says if this is missing.
        let Ok(measured) = testbed.testbed().measure(options, &|_| ()) else {
            return Ok(());
        };
        let found = Self::from_samples(testbed.nodes(), &measured.collected.samples);
        for sample in &found.samples {
            if let Some(samples) = baselines.get_mut(&(sample.from, sample.to)) {
                samples.push(*sample);
            }
        }
        if let Some(sessions) = testbed.testbed().sessions() {
            sessions.keep_baselines(baselines);
        }
        if needs_file && !found.is_empty() {
            make_root()?;
            storage::write(&path_of(testbed), serde_json::json!(found).to_string())
                .map_err(|error| format!("{error}: {}", error.error))?;
        }
        Ok(())
    }

    /// Returns what [`record`](Self::record) has stored for the hosts with these `statuses`.
    pub fn recorded(testbed: &ConnectedTestbed, statuses: &[NodeStatus]) -> Self {
        let nodes = testbed.nodes();
        let stored: Vec<_> = statuses.iter().map(NodeStatus::membership).collect();
        let baseline = |from: usize, to: usize| {
            stored[from]
                .as_ref()?
                .find(&nodes[to].name)?
                .baseline
                .as_ref()
        };
        // A host that has restarted depends on the round trips that its peers remember.
        let known: Vec<_> = paths(nodes.len())
            .filter_map(|(from, to)| {
                Some((from, to, baseline(from, to).or_else(|| baseline(to, from))?))
            })
            .collect();
        if known.is_empty() {
            return Self::from_file(testbed);
        }
        let samples = known.into_iter().flat_map(|(from, to, samples)| {
            samples.iter().map(move |sample| ProbeSample {
                from,
                to,
                ..*sample
            })
        });
        Self {
            nodes: nodes.to_vec(),
            samples: samples.collect(),
        }
    }

    fn from_file(testbed: &ConnectedTestbed) -> Self {
        let is_trusted = testbed.has_real_network() && check_entry(&path_of(testbed)).is_ok();
        let bytes = fs::read(path_of(testbed)).ok().filter(|_| is_trusted);
        let stored = bytes.and_then(|bytes| longhaul_core::json::from_slice::<Self>(&bytes).ok());
        stored
            .filter(|stored| stored.nodes == testbed.nodes())
            .unwrap_or_default()
    }

    pub(crate) fn forget(testbed: &ConnectedTestbed) {
        if testbed.has_real_network() && fs::remove_file(path_of(testbed)).is_ok() {
            remove_root(&root());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.samples.is_empty()
    }

    /// Returns `true` if a path has a latency of its own.
    pub fn covers(&self, from: NodeIndex, to: NodeIndex) -> bool {
        let mut samples = self.samples.iter();
        samples.any(|sample| (sample.from, sample.to) == (from, to))
    }

    /// Returns the part of each sample that the applied delays have added.
    pub fn subtracted_from(&self, samples: &[ProbeSample]) -> Vec<ProbeSample> {
        subtract_base(
            samples,
            &BaselineMatrix::from_samples(self.nodes.len(), &self.samples),
        )
    }

    pub fn note(&self) -> Option<Message> {
        let longest = self.samples.iter().filter_map(|sample| sample.rtt).max()?;
        Some(
            Message::note(format!(
                "the hosts' own latency, measured before the delays were applied, is subtracted \
             (round trips of up to {:.1} ms)",
                longest.as_millis_f64()
            ))
            .into_context(),
        )
    }
}

fn paths(nodes: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..nodes)
        .flat_map(move |from| (0..nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to)
}

/// Returns an empty entry for each path that has neither a baseline nor impairments.
fn unmeasured_paths(nodes: &[Node], statuses: &[Result<NodeStatus, String>]) -> PathBaselines {
    let stored: Vec<_> = statuses
        .iter()
        .map(|status| status.as_ref().ok()?.membership())
        .collect();
    let is_plain = |from: usize, to: usize| {
        statuses[from].as_ref().is_ok_and(|status| {
            status.replay.is_none() && status.row().to_node(&nodes[to]).pings().is_nothing()
        })
    };
    let is_known = |from: usize, to: usize| {
        stored[from]
            .as_ref()
            .and_then(|stored| stored.find(&nodes[to].name))
            .is_some_and(|member| member.baseline.is_some())
    };
    paths(nodes.len())
        .filter(|&(from, to)| !is_known(from, to) && is_plain(from, to) && is_plain(to, from))
        .map(|path| (path, Vec::new()))
        .collect()
}

/// The `@` keeps the file distinct from any lab name.
fn path_of(testbed: &ConnectedTestbed) -> PathBuf {
    entry(&format!(
        "latency@{}",
        testbed.identity.name.replace('/', "_")
    ))
}

/// Probes without delays, by sender and receiver.
pub type PathBaselines = BTreeMap<(NodeIndex, NodeIndex), Vec<ProbeSample>>;

#[cfg(test)]
mod tests {
    use super::*;

    use longhaul_core::units::Delay;

    #[test]
    fn only_lasting_latency_is_subtracted() {
        let nodes = crate::fake::nodes(2);
        let sample = |from, micros| ProbeSample {
            from,
            to: 1 - from,
            seq: 0,
            sent_ns: 1,
            one_way: Some(Delay::from_micros(micros)),
            rtt: Some(Rtt::from_nanos(2_000 * micros)),
        };
        let disturbed = [sample(1, 9_000), sample(1, 30), sample(1, 9_000)];
        let real =
            RealDelays::from_samples(&nodes, &[&[sample(0, 20_000)], &disturbed[..]].concat());
        assert_eq!(
            real.subtracted_from(&[sample(0, 70_000), sample(1, 50_000)]),
            [sample(0, 50_000), sample(1, 50_000)]
        );
    }
}
