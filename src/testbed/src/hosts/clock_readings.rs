//! Reads the clocks of the hosts.

use std::time::{Duration, Instant};

use super::agentless_hosts::NO_AGENT;
use super::{HostTestbed, RESPONSE_TIMEOUT};
use crate::{Testbed, TestbedError};
use longhaul_agent::protocol::{Request, Response};
use longhaul_measure::NodeClocks;
use longhaul_measure::clock_offset::{ClockReading, HostClock, RemoteClock};

/// Limits for measuring a host's clock: the number of readings, and the time after which no new
/// round of readings starts.
const MAX_READINGS: usize = 8;
const MIN_READINGS: usize = 2;
const READING_TIME: Duration = Duration::from_millis(400);

impl HostTestbed {
    pub(super) fn read_clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        let mut readings: Vec<Vec<ClockReading>> = self.nodes.iter().map(|_| Vec::new()).collect();
        let began = Instant::now();
        let ready = serde_json::to_value(Request::Ready).map_err(TestbedError::from)?;
        for round in 0..MAX_READINGS {
            if round >= MIN_READINGS && began.elapsed() > READING_TIME {
                break;
            }
            // One host at a time, as concurrent answers would delay each other.
            for (node, readings) in readings.iter_mut().enumerate() {
                let response = self.ask_values(vec![(node, ready.clone())], RESPONSE_TIMEOUT)?;
                let Some(Ok(response)) = response.into_iter().next() else {
                    continue;
                };
                if let Ok(Response::Ready { now_realtime_ns }) =
                    longhaul_core::json::from_value(response.value)
                {
                    readings.push(ClockReading {
                        asked_ns: response.asked_ns,
                        answered_ns: response.answered_ns,
                        theirs_ns: now_realtime_ns,
                    });
                }
            }
        }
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
