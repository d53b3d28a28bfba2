//! [`TestbedHealth`]: how closely a testbed followed the plan, and the resulting caveats.

use serde::{Deserialize, Serialize};

use super::link_traffic_table::LinkTrafficRow;
use crate::result_table::{FixedDecimals, ResultTable, TableRow};
use crate::time_scale::TimeScale;
use crate::trial_outcome::{CaveatSubject, TrialOutcome};
use longhaul_core::units::Span;
use longhaul_report::number;
use longhaul_report::statistics::quantile;

/// Limit on the 99th percentile of how late requests are sent, as a fraction of the latency target.
const MAX_LATENESS: f64 = 0.05;

/// Maximum fraction of CPU time that may be stolen by other virtual machines.
const MAX_STEAL: f64 = 0.05;

/// Maximum fraction of packets that may leave more than a millisecond late.
const MAX_LATE_PACKETS: f64 = 0.01;

/// Mean lateness of all packets below which an overloaded delay line hardly changes the delays.
const NEGLIGIBLE_LATENESS_MICROS: u64 = 1_000;

/// Counters of the network emulation during a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct EmulationCounters {
    pub(crate) packets: u64,
    /// Number of packets that met an impairment, including those that it dropped.
    pub(crate) impaired: u64,
    /// Number of packets dropped unintentionally; `None` if the emulation cannot distinguish them
    /// from configured loss.
    pub(crate) dropped: Option<u64>,
    /// Number of packets that left more than a millisecond late, if the emulation counts them.
    pub(crate) late: u64,
    /// Total lateness of the late packets.
    pub(crate) late_micros: u64,
    /// Number of periods in which a delay line was late for longer than a short stall.
    pub(crate) overloads: u64,
    /// Number of packets that a delay line had no room for.
    pub(crate) overflowed: u64,
    /// Number of periods in which a node's TCP senders were slowed down.
    pub(crate) slowed: u64,
    /// Number of agent restarts.
    pub(crate) restarts: u64,
}

impl EmulationCounters {
    /// Returns the increase since `before`. A counter that was reset counts from zero.
    #[must_use]
    pub(crate) fn since(self, before: Self) -> Self {
        Self {
            packets: increase(self.packets, before.packets),
            impaired: increase(self.impaired, before.impaired),
            dropped: self
                .dropped
                .zip(before.dropped)
                .map(|(now, then)| increase(now, then)),
            late: increase(self.late, before.late),
            late_micros: increase(self.late_micros, before.late_micros),
            overloads: increase(self.overloads, before.overloads),
            overflowed: increase(self.overflowed, before.overflowed),
            slowed: increase(self.slowed, before.slowed),
            restarts: increase(self.restarts, before.restarts),
        }
    }

    /// Returns the number of late packets, or 0 if they are only noise.
    fn late_from_overload(self) -> u64 {
        let mean = self.late_micros / self.packets.max(1);
        if self.overloads > 0 && mean >= NEGLIGIBLE_LATENESS_MICROS {
            self.late
        } else {
            0
        }
    }

    /// Adds the counters of two nodes.
    #[must_use]
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            packets: self.packets + other.packets,
            impaired: self.impaired + other.impaired,
            dropped: self.dropped.zip(other.dropped).map(|(a, b)| a + b),
            late: self.late + other.late,
            late_micros: self.late_micros + other.late_micros,
            overloads: self.overloads + other.overloads,
            overflowed: self.overflowed + other.overflowed,
            slowed: self.slowed + other.slowed,
            restarts: self.restarts + other.restarts,
        }
    }
}

fn increase(now: u64, then: u64) -> u64 {
    now.checked_sub(then).unwrap_or(now)
}

/// Measurements of how closely a testbed followed the plan.
#[derive(Debug, Default)]
pub struct TestbedHealth {
    /// Fraction of CPU time stolen by other virtual machines, 0 to 1.
    pub(crate) steal: Option<f64>,
    /// One-minute load average at the end of the trial.
    pub(crate) load1: Option<f64>,
    pub(crate) emulation: EmulationCounters,
    pub(crate) events: Vec<EventTimingRow>,
    pub(crate) links: Vec<LinkTrafficRow>,
    /// Caveats about the emulated network, such as delays that differed from the intended ones.
    pub(crate) delays: Vec<String>,
}

/// A measured quantity in the `conduct` table, which records how closely a testbed followed the
/// plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HealthQuantity {
    Requests,
    NotSent,
    LatenessP50Ms,
    LatenessP99Ms,
    LatenessMaxMs,
    LatenessBoundMs,
    PlanSecondsPerSecond,
    Steal,
    Load1,
    PacketsDelayed,
    PacketsDropped,
    PacketsLate,
    AgentRestarts,
    /// Requests that were sent later than [`Self::LatenessBoundMs`].
    RequestsLate,
    OverloadLatePackets,
    OverloadLostPackets,
    /// An unrecognized quantity, written by another version of longhaul.
    #[default]
    #[serde(other)]
    Other,
}

/// A row of the `conduct` table. Unknown values are NaN.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct HealthRow {
    pub(crate) what: HealthQuantity,
    #[serde(with = "FixedDecimals::<6>")]
    pub(crate) value: f64,
}

impl TableRow for HealthRow {
    const TABLE: &'static str = "conduct";
}

/// The actual timing of a plan event.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct EventTimingRow {
    pub(crate) what: String,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) at_s: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) late_ms: f64,
    #[serde(with = "FixedDecimals::<3>")]
    pub(crate) took_ms: f64,
}

impl TableRow for EventTimingRow {
    const TABLE: &'static str = "events";
}

impl TestbedHealth {
    /// Adds a caveat to a trial that should have used the network, if no packet did.
    pub fn expect_traffic(&self, outcome: &mut TrialOutcome) {
        if self.emulation.packets == 0 && self.emulation.impaired == 0 {
            let text = "No packet was delayed, so the network had no effect on the results.";
            outcome.add_caveat(CaveatSubject::UnusedDelays, text.to_owned());
        }
    }

    /// Adds these measurements to `outcome` as tables and caveats.
    ///
    /// `requests` holds how late each request was sent, or `None` if it was not sent. `within` is
    /// the latency target.
    pub fn note(
        self,
        outcome: &mut TrialOutcome,
        requests: &[Option<Span>],
        within: Span,
        scale: TimeScale,
    ) {
        let mut late: Vec<f64> = requests
            .iter()
            .flatten()
            .map(|late| late.as_millis_f64())
            .collect();
        late.sort_by(f64::total_cmp);
        let unsent = requests.len() - late.len();
        let bound = Span::from_millis_f64(within.as_millis_f64() * MAX_LATENESS).unwrap_or(within);
        let punctual = late.partition_point(|late| *late <= bound.as_millis_f64());
        let emulation = self.emulation;
        let dropped = emulation.dropped.map(|count| count as f64);
        let rows = [
            (HealthQuantity::Requests, requests.len() as f64),
            (HealthQuantity::NotSent, unsent as f64),
            (HealthQuantity::LatenessP50Ms, quantile_or_nan(&late, 0.5)),
            (HealthQuantity::LatenessP99Ms, quantile_or_nan(&late, 0.99)),
            (HealthQuantity::LatenessMaxMs, quantile_or_nan(&late, 1.0)),
            (HealthQuantity::LatenessBoundMs, bound.as_millis_f64()),
            (HealthQuantity::PlanSecondsPerSecond, scale.plan_seconds()),
            (HealthQuantity::Steal, self.steal.unwrap_or(f64::NAN)),
            (HealthQuantity::Load1, self.load1.unwrap_or(f64::NAN)),
            (HealthQuantity::PacketsDelayed, emulation.packets as f64),
            (HealthQuantity::PacketsDropped, dropped.unwrap_or(f64::NAN)),
            (HealthQuantity::PacketsLate, emulation.late as f64),
            (HealthQuantity::AgentRestarts, emulation.restarts as f64),
            (HealthQuantity::RequestsLate, (late.len() - punctual) as f64),
            (
                HealthQuantity::OverloadLatePackets,
                emulation.late_from_overload() as f64,
            ),
            (
                HealthQuantity::OverloadLostPackets,
                emulation.overflowed as f64,
            ),
        ]
        .map(|(what, value)| HealthRow { what, value });
        outcome.tables.push(ResultTable::from_rows(rows));
        if !self.links.is_empty() {
            outcome.tables.push(ResultTable::from_rows(self.links));
        }
        if !self.events.is_empty() {
            outcome.tables.push(ResultTable::from_rows(self.events));
        }
        if quantile_or_nan(&late, 0.99) > bound.as_millis_f64() {
            outcome.caveats.push(format!(
                "The load generator fell behind its schedule: more than 1 % of the requests were \
                 sent over {bound} late, which counts as latency. The machine was too busy; lower \
                 timeScale."
            ));
        }
        if unsent > 0 {
            let message = "Some requests could not be sent at all.";
            outcome.caveats.push(message.to_owned());
        }
        add_faults(outcome, self.steal, emulation);
        outcome.caveats.extend(self.delays);
    }
}

fn quantile_or_nan(sorted: &[f64], share: f64) -> f64 {
    quantile(sorted, share).unwrap_or(f64::NAN)
}

/// Adds caveats for testbed faults. The wording is the same for all trials, so that reports can
/// count them.
fn add_faults(outcome: &mut TrialOutcome, steal: Option<f64>, emulation: EmulationCounters) {
    if steal.is_some_and(|steal| steal > MAX_STEAL) {
        outcome.caveats.push(format!(
            "Other virtual machines took more than {} % of the CPU time (steal time).",
            percent(MAX_STEAL)
        ));
    }
    if emulation.dropped.is_some_and(|dropped| dropped > 0) {
        let text = "The network emulator dropped packets that the plan did not ask it to drop.";
        outcome.caveats.push(text.to_owned());
    }
    if emulation.late as f64 > emulation.packets as f64 * MAX_LATE_PACKETS {
        let text = format!(
            "More than {} % of the packets left the delay line more than a millisecond late.",
            percent(MAX_LATE_PACKETS)
        );
        outcome.add_caveat(CaveatSubject::LatePackets, text);
    }
    if emulation.slowed > 0 {
        let text = "The delay line could not keep up and slowed the TCP senders down, so this \
                    machine limited their throughput.";
        outcome.caveats.push(text.to_owned());
    }
    if emulation.restarts > 0 {
        let text = "An agent had to restart, so packets were briefly not delayed.";
        outcome.caveats.push(text.to_owned());
    }
}

fn percent(share: f64) -> String {
    number(share * 100.0, 0, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(packets: u64, dropped: Option<u64>, late: u64, restarts: u64) -> EmulationCounters {
        EmulationCounters {
            packets,
            dropped,
            late,
            restarts,
            ..EmulationCounters::default()
        }
    }

    #[test]
    fn overload_is_distinguished_from_noise() {
        for (overloads, late_micros, expected) in [
            (0, 9_000_000, 0.0),
            (3, 400_000, 0.0),
            (3, 9_000_000, 200.0),
        ] {
            let health = TestbedHealth {
                emulation: EmulationCounters {
                    late_micros,
                    overloads,
                    ..counts(1_000, Some(0), 200, 0)
                },
                ..TestbedHealth::default()
            };
            let requests = [9, 1, 4, 5].map(|late| Some(Span::from_millis(late)));
            let mut outcome = TrialOutcome::default();
            health.note(
                &mut outcome,
                &requests,
                Span::from_millis(80),
                TimeScale::ONE,
            );
            let rows: Vec<HealthRow> = outcome.rows();
            assert_eq!(value(&rows, HealthQuantity::RequestsLate), Some(2.0));
            assert_eq!(
                value(&rows, HealthQuantity::OverloadLatePackets),
                Some(expected)
            );
        }
    }

    #[test]
    fn testbed_faults_become_caveats() {
        let good = counts(1_000, Some(0), 10, 0);
        let unknown = counts(1_000, None, 11, 1);
        let dropping = counts(1_000, Some(1), 10, 0);
        // Each case gives the lateness of all requests in milliseconds, the share of stolen CPU
        // time, the emulation counters and the expected caveats.
        for (late, steal, emulation, caveats) in [
            (1, 0.01, good, &[][..]),
            (5, 0.2, good, &["over 4ms late", "more than 5 %"]),
            (0, 0.0, unknown, &["More than 1 %", "had to restart"]),
            (0, 0.0, dropping, &["dropped packets"]),
        ] {
            let conduct = TestbedHealth {
                steal: Some(steal),
                emulation,
                ..TestbedHealth::default()
            };
            let late = Span::from_millis(late);
            let mut outcome = TrialOutcome::default();
            let within = Span::from_millis(80);
            conduct.note(&mut outcome, &[Some(late); 9], within, TimeScale::ONE);
            assert_eq!(
                outcome.caveats.len(),
                caveats.len(),
                "{:?}",
                outcome.caveats
            );
            for (caveat, expected) in outcome.caveats.iter().zip(caveats) {
                assert!(caveat.contains(expected), "{caveat}");
            }
            let rows: Vec<HealthRow> = outcome.rows();
            assert_eq!(
                value(&rows, HealthQuantity::LatenessP99Ms),
                Some(late.as_millis_f64())
            );
            assert_eq!(value(&rows, HealthQuantity::LatenessBoundMs), Some(4.0));
            assert_eq!(value(&rows, HealthQuantity::PacketsDelayed), Some(1_000.0));
            assert_eq!(
                value(&rows, HealthQuantity::PacketsLate),
                Some(emulation.late as f64)
            );
            let restarts = Some(emulation.restarts as f64);
            assert_eq!(value(&rows, HealthQuantity::AgentRestarts), restarts);
            let dropped =
                value(&rows, HealthQuantity::PacketsDropped).filter(|count| count.is_finite());
            assert_eq!(dropped, emulation.dropped.map(|count| count as f64));
        }
    }

    fn value(rows: &[HealthRow], what: HealthQuantity) -> Option<f64> {
        rows.iter()
            .find(|row| row.what == what)
            .map(|row| row.value)
    }

    #[test]
    fn counter_deltas_survive_agent_restart() {
        let before = counts(100, Some(3), 5, 0);
        let passed = counts(150, Some(3), 7, 1).since(before);
        assert_eq!(passed, counts(50, Some(0), 2, 1));
        let restarted = counts(20, None, 0, 2);
        assert_eq!(restarted.since(before), restarted);
        assert_eq!(passed.and(restarted), counts(70, None, 2, 3));
    }
}
