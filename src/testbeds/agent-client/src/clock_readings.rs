//! Reads the clocks of the hosts.

use std::time::{Duration, Instant};

use super::agentless_hosts::NO_AGENT;
use super::{HostTestbed, RESPONSE_TIMEOUT};
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::topology::NodeIndex;
use longhaul_measure::NodeClocks;
use longhaul_measure::clock_offset::{ClockReading, HostClock, RemoteClock};
use longhaul_testbed::TestbedError;

/// Limits for measuring a host's clock: the number of readings, and the time after which no new
/// round of readings starts.
const MAX_READINGS: usize = 8;
const MIN_READINGS: usize = 2;
const READING_TIME: Duration = Duration::from_millis(400);

/// The round-trip time from which a periodic measurement spares a host avoidable requests.
const DISTANT: Duration = Duration::from_millis(10);

/// The readings of each node.
type Readings = Vec<Vec<ClockReading>>;

fn fastest(readings: &[ClockReading]) -> Option<Duration> {
    readings
        .iter()
        .map(|reading| Duration::from_nanos(reading.answered_ns.saturating_sub(reading.asked_ns)))
        .min()
}

impl HostTestbed {
    pub(super) fn round_trip_if_distant(&self, node: NodeIndex) -> Option<Duration> {
        self.last_round_trip(node)
            .filter(|time| *time >= DISTANT && !self.is_lost(node))
    }

    fn last_round_trip(&self, node: NodeIndex) -> Option<Duration> {
        *self.observer.round_trips.get(node)?
    }

    /// Reads the clocks of `nodes` concurrently.
    fn add_readings(
        &mut self,
        nodes: &[NodeIndex],
        readings: &mut [Vec<ClockReading>],
    ) -> Result<(), TestbedError> {
        let requests: Vec<_> = nodes.iter().map(|node| (*node, Request::Ready)).collect();
        for (node, response) in nodes
            .iter()
            .zip(self.ask_values(requests, RESPONSE_TIMEOUT)?)
        {
            if let Ok(response) = response
                && let Ok(Response::Ready { now_realtime_ns }) =
                    longhaul_core::json::from_value(response.value)
            {
                readings[*node].push(ClockReading {
                    asked_ns: response.asked_ns,
                    answered_ns: response.answered_ns,
                    theirs_ns: now_realtime_ns,
                });
            }
        }
        Ok(())
    }

    fn precise_readings(&mut self) -> Result<Readings, TestbedError> {
        let mut readings: Readings = vec![Vec::new(); self.nodes.len()];
        let began = Instant::now();
        for round in 0..MAX_READINGS {
            if round >= MIN_READINGS && began.elapsed() > READING_TIME {
                break;
            }
            // One host at a time, as concurrent answers would delay each other.
            for node in 0..self.nodes.len() {
                self.add_readings(&[node], &mut readings)?;
            }
        }
        Ok(readings)
    }

    /// Reads all clocks in one round trip, and refines those for which `budget` suffices. No offset
    /// is reused, as a clock may have been set since.
    fn quick_readings(&mut self, budget: Duration) -> Result<Readings, TestbedError> {
        let mut readings: Readings = vec![Vec::new(); self.nodes.len()];
        let all: Vec<NodeIndex> = (0..self.nodes.len()).collect();
        self.add_readings(&all, &mut readings)?;
        // An answer that was held up would shift the start of the host's probes.
        let mut doubtful = all.clone();
        doubtful.retain(|&node| {
            let usual = self.last_round_trip(node).unwrap_or_default();
            fastest(&readings[node]).is_some_and(|time| time > usual + usual / 4 + DISTANT)
        });
        self.add_readings(&doubtful, &mut readings)?;
        let began = Instant::now();
        for _ in 1..MAX_READINGS {
            for &node in &all {
                if fastest(&readings[node]).is_some_and(|time| began.elapsed() + time <= budget) {
                    self.add_readings(&[node], &mut readings)?;
                }
            }
        }
        self.observer.round_trips = readings.iter().map(Vec::as_slice).map(fastest).collect();
        Ok(readings)
    }

    pub(super) fn read_clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        let readings = match self.observer.interval {
            Some(interval) => self.quick_readings((interval / 25).min(READING_TIME))?,
            None => self.precise_readings()?,
        };
        let hosts =
            self.boot_ids
                .iter()
                .zip(&readings)
                .enumerate()
                .map(|(node, (boot, readings))| HostClock {
                    boot: if self.has_agent(node) {
                        boot.clone()
                    } else {
                        // A node without an agent has no readable clock, so only round-trip times
                        // are known.
                        NO_AGENT.to_owned()
                    },
                    clock: RemoteClock::from_readings(readings),
                });
        Ok(NodeClocks::from_hosts(hosts.collect()))
    }
}
