//! The delays of the model cluster, and their periodic measurement.

use std::time::Duration;

use super::scenario::NODES;
use crate::measured_delays::MeasuredDelays;
use crate::test_fixtures::{at, delays};

/// The time between the starts of two measurements, and the time that one takes.
const INTERVAL: u64 = 20;
const MEASURING_TIME: u64 = 2;

/// The round trips in milliseconds from n1 to n2, from n1 to n3, and from n2 to n3.
pub(super) type RoundTrips = [u64; 3];

/// The round trips of all times, each with its start.
#[derive(Debug)]
pub(super) struct Network(Vec<(u64, RoundTrips)>);

impl Default for Network {
    fn default() -> Self {
        Self(vec![(0, [20; 3])])
    }
}

fn between(round_trips: RoundTrips, from: usize, to: usize) -> u64 {
    if from == to {
        0
    } else {
        round_trips[from + to - 1]
    }
}

impl Network {
    pub(super) fn change(&mut self, now: u64, round_trips: RoundTrips) {
        self.0.push((now, round_trips));
    }

    pub(super) fn last_change(&self) -> Option<u64> {
        self.0[1..].last().map(|(start, _)| *start)
    }

    /// Returns the round trip in force between two nodes, in milliseconds.
    pub(super) fn round_trip_ms(&self, from: &str, to: &str) -> f64 {
        let [from, to] = [from, to].map(|name| NODES.iter().position(|own| *own == name).unwrap());
        between(self.0.last().unwrap().1, from, to) as f64
    }

    /// Returns the start of the last measurement that has been published at `now`.
    pub(super) fn measured_at(now: u64) -> u64 {
        (now - MEASURING_TIME) / INTERVAL * INTERVAL
    }

    pub(super) fn measurement(&self, now: u64) -> MeasuredDelays {
        let start = Self::measured_at(now);
        let (_, seen) = self.0.iter().rfind(|step| step.0 <= start).unwrap();
        MeasuredDelays {
            matrix: delays(3, |from, to| between(*seen, from, to) * 500),
            measured_at: at(start).0,
            interval: Duration::from_secs(INTERVAL),
            changed_at: self.last_change().map(|second| at(second).0),
            unmeasured: None,
        }
    }
}
