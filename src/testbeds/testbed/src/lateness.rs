//! The report on packets that the delay lines sent late or dropped from overload.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::phrases::pluralize;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeName};
use longhaul_core::units::{Delay, Span};
use longhaul_measure::Tolerance;
use longhaul_tc::line::{CpuPriority, Lateness};

/// Lateness up to this share of the shortest delay is within the default tolerance.
const NEGLIGIBLE_PERCENT: u64 = 5;

/// Lateness that the scheduler of a busy machine can cause in each of a handful of packets.
const SCHEDULER_NOISE: Span = Span::from_millis(10);

/// The number of packets that makes a handful.
const NOISY_PACKETS: u64 = 20;

/// The longest stall of the machine that a job is excused, and the packets that it may hold up.
const STALL: Span = Span::from_millis(200);
const STALLED_PACKETS: u64 = 4;

/// Share of the packets that a line may lose by mistake, unless the tolerance is wider.
const ALLOWED_DROPS: f64 = 0.01;

const DROP_REMEDY: &str = "set a rate, raise net.core.rmem_max, or reduce the load";

/// The lateness of one or more nodes, as commands show it.
#[derive(Debug, Clone, Copy, Default)]
pub struct LatenessReport {
    pub lateness: Lateness,
    /// The shortest delay that the late packets are known to have had.
    shortest_delay: Option<Delay>,
}

impl LatenessReport {
    pub fn from_statuses<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Self {
        let mut report = Self::default();
        for status in statuses {
            report.add(status.lateness, shortest_delay(status));
        }
        report
    }

    fn add(&mut self, lateness: Lateness, delay: Option<Delay>) {
        self.lateness = self.lateness + lateness;
        self.shortest_delay = self.shortest_delay.into_iter().chain(delay).min();
    }

    /// Describes the lateness if its mean over all packets exceeds `tolerance`, or if many packets
    /// were lost by mistake.
    ///
    /// One stall can dominate the mean of a few packets. Without an overload, a short stall is
    /// therefore left out, and so is the noise of the scheduler.
    pub fn excess(&self, tolerance: Tolerance) -> Option<String> {
        let lateness = &self.lateness;
        let sent = lateness.packets + lateness.dropped;
        if lateness.dropped as f64 > sent as f64 * tolerance.relative.max(ALLOWED_DROPS) {
            return Some(format!(
                "the emulation could not keep up, and lost {} of {sent} packets by mistake; \
                 {DROP_REMEDY}",
                lateness.dropped
            ));
        }

        let total = lateness.total_micros.saturating_mul(1_000);
        let mean = Span::from_nanos(total.checked_div(lateness.packets)?);
        let lasting = if lateness.overloads > 0 {
            mean
        } else {
            let mut excused = SCHEDULER_NOISE.as_nanos() * lateness.late.min(NOISY_PACKETS);
            if lateness.max <= STALL {
                excused += lateness.max.as_nanos() * lateness.late.min(STALLED_PACKETS);
            }
            Span::from_nanos(total.saturating_sub(excused) / lateness.packets)
        };
        let delay = self.shortest_delay.unwrap_or(Delay::ZERO);
        (!tolerance.allows(delay, lasting)).then(|| {
            format!(
                "the emulation could not keep up: {} of {} packets were late, by {:.1} ms on \
                 average over all, which exceeds the tolerance; {}",
                lateness.late,
                lateness.packets,
                mean.as_millis_f64(),
                priority_remedy(lateness.priority)
            )
        })
    }

    /// Returns a warning if a line was overloaded. It is a detail if the delays dwarf the lateness.
    pub fn warning(&self) -> Option<Message> {
        let negligible =
            self.shortest_delay.unwrap_or(Delay::ZERO).as_nanos() / 100 * NEGLIGIBLE_PERCENT;
        let matters = self.lateness.dropped > 0
            || self.lateness.slowed > 0
            || self.lateness.mean().as_nanos() > negligible;
        let text = self.text()?;
        Some(if matters {
            Message::warning(text)
        } else {
            Message::note(text).into_detail()
        })
    }

    fn text(&self) -> Option<String> {
        let lateness = &self.lateness;
        let mut findings = Vec::new();
        let mut remedy = priority_remedy(lateness.priority);
        if lateness.overloads > 0 {
            findings.push(format!(
                "{} of {} packets were late, by {:.1} ms on average and {:.1} ms at most",
                lateness.late,
                lateness.packets,
                lateness.mean().as_millis_f64(),
                lateness.max.as_millis_f64()
            ));
        }
        if lateness.slowed > 0 {
            findings.push(
                "TCP senders were slowed down, so this machine limited their throughput".to_owned(),
            );
        }
        if lateness.dropped > 0 {
            findings.push(pluralize(lateness.dropped, "packets were lost by mistake"));
            remedy = DROP_REMEDY;
        }
        (!findings.is_empty()).then(|| {
            format!(
                "the emulation could not keep up: {}; {remedy}",
                findings.join(", and ")
            )
        })
    }

    pub fn document(&self) -> Value {
        let lateness = &self.lateness;
        json!({
            "packets": lateness.packets,
            "late": lateness.late,
            "mean_ms": lateness.mean().as_millis_f64(),
            "max_ms": lateness.max.as_millis_f64(),
            "dropped": lateness.dropped,
            "slowed": lateness.slowed > 0,
            "priority": lateness.priority,
            "note": self.text().map(Message::note),
        })
    }
}

/// Returns the shortest delay of a node's paths, with and without the changes of `set`.
fn shortest_delay(status: &NodeStatus) -> Option<Delay> {
    // Earlier steps of a timeline may have had any delay.
    if status.replay.is_some() {
        return Some(Delay::ZERO);
    }
    let paths = status.row().paths.iter().chain(&status.intent.base().paths);
    paths.map(|path| path.impairment.collapsed().delay).min()
}

fn priority_remedy(priority: Option<CpuPriority>) -> &'static str {
    match priority {
        Some(CpuPriority::Normal) => "run as root, or reduce the load",
        Some(CpuPriority::Raised) => {
            "give longhaul more CPU weight (a pod's CPU request), or reduce the load"
        }
        Some(CpuPriority::RealTime) | None => "send less traffic, or use more CPUs",
    }
}

/// Adds up the lateness of nodes over time, so that it outlasts agents that end or restart.
#[derive(Debug, Default)]
pub struct LatenessLedger {
    last: BTreeMap<NodeName, Lateness>,
    total: LatenessReport,
}

impl LatenessLedger {
    pub fn observe(&mut self, nodes: &[Node], statuses: &[Result<NodeStatus, String>]) {
        for (node, status) in nodes.iter().zip(statuses) {
            if let Ok(status) = status {
                self.record(&node.name, status.lateness, shortest_delay(status));
            }
        }
    }

    fn record(&mut self, node: &NodeName, current: Lateness, delay: Option<Delay>) {
        let before = self.last.insert(node.clone(), current);
        // A new agent counts from 0.
        let before = before.filter(|before| before.packets <= current.packets);
        self.total
            .add(current.since(before.unwrap_or_default()), delay);
    }

    pub const fn total(&self) -> LatenessReport {
        self.total
    }

    pub fn take(&mut self) -> LatenessReport {
        std::mem::take(&mut self.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::message::Role;
    use longhaul_core::units::Span;

    fn lateness(late: u64, overloads: u64) -> Lateness {
        Lateness {
            packets: 4 * late,
            late,
            total_micros: 12_500 * late,
            max: Span::from_millis(80),
            overloads,
            dropped: 0,
            slowed: 0,
            priority: Some(CpuPriority::RealTime),
        }
    }

    fn report(lateness: Lateness, delay_ms: u64) -> LatenessReport {
        LatenessReport {
            lateness,
            shortest_delay: Some(Delay::from_millis(delay_ms)),
        }
    }

    #[test]
    fn lateness_is_judged_against_the_shortest_delay() {
        let late = lateness(30, 1);
        let lossy = Lateness { dropped: 1, ..late };
        let mut mixed = report(late, 500);
        mixed.add(Lateness::default(), Some(Delay::from_millis(2)));
        for (report, role) in [
            (report(late, 250), Role::Detail),
            (report(late, 249), Role::Warning),
            (report(lossy, 500), Role::Warning),
            (
                report(
                    Lateness {
                        slowed: 1,
                        ..lateness(0, 0)
                    },
                    500,
                ),
                Role::Warning,
            ),
            (mixed, Role::Warning),
        ] {
            assert_eq!(
                report.warning().map(|message| message.role),
                Some(role),
                "{report:?}"
            );
            assert!(report.document()["note"].is_string());
        }
    }

    #[test]
    fn excess_needs_a_mean_beyond_the_tolerance_that_one_stall_does_not_explain() {
        let tolerance = crate::evidence::JobCriteria::default().tolerance;
        // The packets, the total and the largest lateness in milliseconds, and the overloads.
        for (case, (packets, total, max, overloads), delay_ms, is_excessive) in [
            ("no packet", (0, 0, 0, 0), 20, false),
            ("one stall", (8, 450, 150, 0), 20, false),
            ("long stall", (69, 1_148, 568, 0), 40, true),
            ("sparse, all late", (200, 1_800, 9, 0), 20, true),
            ("scheduler", (6, 24, 4, 0), 20, false),
            ("few, all late", (6, 600, 100, 0), 20, true),
            ("overload", (1_000, 1_100, 9, 1), 20, true),
            ("overload of a long path", (1_000, 1_100, 9, 1), 23, false),
            ("short overload", (100_000, 9_000, 90, 1), 20, false),
        ] {
            let lateness = Lateness {
                packets,
                late: packets.min(200),
                total_micros: total * 1_000,
                max: Span::from_millis(max),
                overloads,
                ..Lateness::default()
            };
            let excess = report(lateness, delay_ms).excess(tolerance);
            assert_eq!(excess.is_some(), is_excessive, "{case}");
        }
        for (dropped, is_excessive) in [(5, false), (6, true)] {
            let lossy = Lateness {
                packets: 100,
                dropped,
                ..Lateness::default()
            };
            assert_eq!(report(lossy, 20).excess(tolerance).is_some(), is_excessive);
        }
    }

    #[test]
    fn note_needs_an_overload_or_a_drop() {
        assert_eq!(report(lateness(30, 0), 10).text(), None);
        assert_eq!(
            report(lateness(30, 1), 10).text().as_deref(),
            Some(
                "the emulation could not keep up: 30 of 120 packets were late, by 12.5 ms on \
                 average and 80.0 ms at most; send less traffic, or use more CPUs"
            )
        );
        let unprivileged = Lateness {
            dropped: 1,
            priority: Some(CpuPriority::Normal),
            ..Lateness::default()
        };
        let note = report(lateness(30, 0) + unprivileged, 10)
            .text()
            .unwrap_or_default();
        for part in [": 1 packet was lost by mistake; ", "rmem_max"] {
            assert!(note.contains(part), "{note}");
        }
    }

    #[test]
    fn ledger_counts_each_packet_once_across_restarts() {
        let node = NodeName::numbered(1);
        let mut ledger = LatenessLedger::default();
        ledger.record(&node, lateness(100, 1), None);
        assert_eq!(ledger.take().lateness, lateness(100, 1));
        for current in [lateness(130, 2), lateness(130, 2), lateness(5, 0)] {
            ledger.record(&node, current, None);
        }
        assert_eq!(ledger.take().lateness, lateness(35, 1));
    }
}
