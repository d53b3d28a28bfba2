//! Turns the probes of a path into the values that are recorded. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::LiveMeasurement;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_measure::{NodeClocks, ProbeSample};
use longhaul_testbed::MeasurementData;

/// The times that the probes of one path took.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeTimes {
    pub median: Duration,
    pub min: Option<Duration>,
    pub max: Option<Duration>,
    pub is_round_trip: bool,
}

impl ProbeTimes {
    fn from_probes(probes: &[&ProbeSample], is_round_trip: bool) -> Option<Self> {
        let mut times: Vec<Duration> = probes
            .iter()
            .filter_map(|probe| {
                Some(if is_round_trip {
                    probe.rtt?.as_duration()
                } else {
                    probe.one_way?.as_duration()
                })
            })
            .collect();
        times.sort_unstable();
        Some(Self {
            median: times[times.len().checked_sub(1)? / 2],
            min: times.first().copied(),
            max: times.last().copied(),
            is_round_trip,
        })
    }

    fn one_way_ms(self, time: Duration) -> f64 {
        time.div_duration_f64(Duration::from_millis(if self.is_round_trip {
            2
        } else {
            1
        }))
    }
}

/// The result of one measurement for one direction of a path. `None` leaves a gap.
#[derive(Debug, Clone, PartialEq)]
pub struct PathSample {
    pub from: String,
    pub to: String,
    pub delay_ms: Option<f64>,
    /// The share of packets that this direction loses, from 0 to 1.
    pub loss: Option<f64>,
    pub min_ms: Option<f64>,
    pub max_ms: Option<f64>,
    pub probes: u32,
    /// The reason for an outage of a target.
    pub cause: Option<OutageCause>,
}

impl PathSample {
    /// Returns the sample of a path on which `lost` of the `probes` have none of the `times`.
    ///
    /// Each direction gets an equal part of the time and the loss of round trips, so that a replay
    /// of both gives the round trips that were measured.
    pub fn measured(
        from: &str,
        to: &str,
        probes: u32,
        lost: u32,
        times: Option<ProbeTimes>,
    ) -> Self {
        let mut sample = Self::with_one_way_loss(from, to, probes, lost, times);
        if times.is_some_and(|times| times.is_round_trip) {
            sample.loss = sample.loss.map(|both| 1.0 - (1.0 - both).sqrt());
        }
        sample
    }

    fn with_one_way_loss(
        from: &str,
        to: &str,
        probes: u32,
        lost: u32,
        times: Option<ProbeTimes>,
    ) -> Self {
        let times = times.filter(|_| lost < probes);
        Self {
            from: from.to_owned(),
            to: to.to_owned(),
            delay_ms: times.map(|times| times.one_way_ms(times.median)),
            loss: (probes > 0).then(|| f64::from(lost.min(probes)) / f64::from(probes)),
            min_ms: times.and_then(|times| Some(times.one_way_ms(times.min?))),
            max_ms: times.and_then(|times| Some(times.one_way_ms(times.max?))),
            probes,
            cause: None,
        }
    }

    /// Returns the sample of a path that was not measured.
    pub fn gap(from: &str, to: &str) -> Self {
        Self::measured(from, to, 0, 0, None)
    }

    /// Returns a gap for each path between `names`.
    pub fn gaps(names: &[String]) -> Vec<Self> {
        paths(names.len())
            .map(|(from, to)| Self::gap(&names[from], &names[to]))
            .collect()
    }

    /// Returns the samples that a recording gets for a measurement.
    pub fn from_live(result: &LiveMeasurement) -> Vec<Self> {
        let mut samples = Self::from_measurement(result.applied.names(), &result.raw);
        for ((_, to), sample) in &mut samples {
            if sample.probes > 0 && sample.delay_ms.is_none() {
                sample.cause = result.target_failures.get(to).copied();
            }
        }
        samples.into_values().collect()
    }

    /// Returns a sample for each path between `names` that can be probed.
    ///
    /// The path from a node that was only pinged gets the other half of the round trips. If that
    /// node is a target, rather than a host whose agent is missing, this sample counts no probes.
    pub fn from_measurement(
        names: &[NodeName],
        data: &MeasurementData,
    ) -> BTreeMap<(NodeIndex, NodeIndex), Self> {
        // A clock that is set while probes are under way falsifies their times.
        let mut unknown = data.clocks.jumped();
        unknown.extend((data.missing.keys()).filter(|node| !data.addresses.contains(node)));
        let targets = data.targets();
        let mut by_path: BTreeMap<_, Vec<&ProbeSample>> = paths(names.len())
            .filter(|path| !targets.contains(&path.0) && !data.apart.contains(path))
            .map(|path| (path, Vec::new()))
            .collect();
        for probe in &data.collected.samples {
            let path = (probe.from, probe.to);
            if !unknown.contains(&probe.from)
                && !unknown.contains(&probe.to)
                && !data.collected.unread.contains(&path)
                && let Some(probes) = by_path.get_mut(&path)
            {
                probes.push(probe);
            }
        }

        let mut samples = BTreeMap::new();
        for ((from, to), probes) in by_path {
            let sample = Self::from_probes(names, (from, to), &probes, &data.clocks);
            if data.addresses.contains(&to) && !probes.is_empty() {
                let reply = Self {
                    from: sample.to.clone(),
                    to: sample.from.clone(),
                    probes: if targets.contains(&to) {
                        0
                    } else {
                        sample.probes
                    },
                    ..sample
                };
                samples.insert((to, from), reply);
            }
            samples.entry((from, to)).or_insert(sample);
        }
        samples
    }

    fn from_probes(
        names: &[NodeName],
        path: (NodeIndex, NodeIndex),
        probes: &[&ProbeSample],
        clocks: &NodeClocks,
    ) -> Self {
        let from = names[path.0].as_str();
        let to = names[path.1].as_str();
        let sent = u32::try_from(probes.len()).unwrap_or(u32::MAX);
        let lost = probes
            .iter()
            .map(|probe| u32::from(probe.one_way.is_none() && probe.rtt.is_none()))
            .sum();
        // Arrivals tell a lost probe from a lost reply, whatever the clocks say.
        let has_arrivals = probes.iter().any(|probe| probe.one_way.is_some());
        if has_arrivals || *clocks == NodeClocks::One {
            let is_round_trip = clocks.bound(path.0, path.1) != Some(Span::ZERO);
            Self::with_one_way_loss(
                from,
                to,
                sent,
                lost,
                ProbeTimes::from_probes(probes, is_round_trip),
            )
        } else {
            Self::measured(from, to, sent, lost, ProbeTimes::from_probes(probes, true))
        }
    }
}

fn paths(nodes: usize) -> impl Iterator<Item = (NodeIndex, NodeIndex)> {
    (0..nodes)
        .flat_map(move |from| (0..nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::{Delay, Rtt};
    use longhaul_measure::clock_offset::HostClock;

    const LOST: [Option<u64>; 2] = [None, None];

    /// Returns a measurement with these one-way and round-trip times from `a` to `b`.
    fn measurement(boots: [&str; 2], times_ms: &[[Option<u64>; 2]]) -> MeasurementData {
        let mut data = MeasurementData::empty();
        let hosts = boots.map(|boot| HostClock {
            boot: boot.to_owned(),
            clock: None,
        });
        data.clocks = NodeClocks::Apart(hosts.to_vec());
        for (seq, [one_way, rtt]) in (0..).zip(times_ms) {
            data.collected.samples.push(ProbeSample {
                from: 0,
                to: 1,
                seq,
                sent_ns: 1,
                one_way: one_way.map(Delay::from_millis),
                rtt: rtt.map(Rtt::from_millis),
            });
        }
        data
    }

    /// Returns the minimum, the median, the maximum and the loss from `a` to `b`.
    fn values(data: &MeasurementData) -> [Option<f64>; 4] {
        let names: [NodeName; 2] = ["a", "b"].map(|name| name.parse().unwrap());
        let samples = PathSample::from_measurement(&names, data);
        assert_eq!(samples[&(1, 0)], PathSample::gap("b", "a"));
        let sample = &samples[&(0, 1)];
        [sample.min_ms, sample.delay_ms, sample.max_ms, sample.loss]
    }

    #[test]
    fn one_way_delays_need_a_shared_clock() {
        let times = [
            [Some(12), Some(60)],
            [Some(10), Some(40)],
            [Some(11), None],
            LOST,
        ];
        assert_eq!(
            values(&measurement(["x", "x"], &times)),
            [10.0, 11.0, 12.0, 0.25].map(Some)
        );
        assert_eq!(
            values(&measurement(["x", "y"], &times)),
            [20.0, 20.0, 30.0, 0.25].map(Some)
        );
    }

    #[test]
    fn loss_of_round_trips_is_split_between_the_directions() {
        let times = [[None, Some(40)], LOST, LOST, LOST];
        assert_eq!(
            values(&measurement(["x", "y"], &times)),
            [20.0, 20.0, 20.0, 0.5].map(Some)
        );
    }

    #[test]
    fn node_that_was_only_pinged_gets_the_other_half() {
        let names: [NodeName; 2] = ["a", "b"].map(|name| name.parse().unwrap());
        let mut data = measurement(["x", "y"], &[[None, Some(40)], LOST, LOST, LOST]);
        data.addresses.insert(1);

        for probes in [0, 4] {
            let samples = PathSample::from_measurement(&names, &data);
            for sample in samples.values() {
                assert_eq!((sample.delay_ms, sample.loss), (Some(20.0), Some(0.5)));
            }
            assert_eq!(
                [(0, 1), (1, 0)].map(|path| samples[&path].probes),
                [4, probes]
            );
            data.missing.insert(1, "no login".to_owned());
        }
    }

    #[test]
    fn outage_is_loss_only_if_both_agents_report() {
        let mut data = measurement(["x", "y"], &[LOST; 3]);
        assert_eq!(values(&data), [None, None, None, Some(1.0)]);
        data.missing.insert(1, "killed".to_owned());
        assert_eq!(values(&data), [None; 4]);
    }
}
