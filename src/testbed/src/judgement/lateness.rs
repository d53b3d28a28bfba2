//! The report on packets that the delay lines sent late or dropped from overload.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::pluralize;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::{Node, NodeName};
use longhaul_tc::line::{CpuPriority, Lateness};

/// The lateness of one or more nodes, as commands show it.
#[derive(Debug, Clone, Copy, Default)]
pub struct LatenessReport(pub(crate) Lateness);

impl LatenessReport {
    pub fn from_statuses<'a>(statuses: impl IntoIterator<Item = &'a NodeStatus>) -> Self {
        Self(statuses.into_iter().map(|status| status.lateness).sum())
    }

    /// Returns a note if a line was overloaded.
    pub fn note(&self) -> Option<String> {
        let lateness = &self.0;
        let mut findings = Vec::new();
        let mut remedies = vec![priority_remedy(lateness.priority)];
        if lateness.overloads > 0 {
            findings.push(format!(
                "{} of {} packets were late, by {:.1} ms on average and {:.1} ms at most",
                lateness.late,
                lateness.packets,
                lateness.mean().as_millis_f64(),
                lateness.max.as_millis_f64()
            ));
        }
        if lateness.dropped > 0 {
            findings.push(pluralize(lateness.dropped, "packets were lost by mistake"));
            remedies.push("against the losses, set a rate or raise net.core.rmem_max");
        }
        (!findings.is_empty()).then(|| {
            format!(
                "note: the emulation could not keep up: {}; {}",
                findings.join(", and "),
                remedies.join("; ")
            )
        })
    }

    pub fn document(&self) -> Value {
        let lateness = &self.0;
        json!({
            "packets": lateness.packets,
            "late": lateness.late,
            "mean_ms": lateness.mean().as_millis_f64(),
            "max_ms": lateness.max.as_millis_f64(),
            "dropped": lateness.dropped,
            "priority": lateness.priority,
            "note": self.note(),
        })
    }
}

fn priority_remedy(priority: Option<CpuPriority>) -> &'static str {
    match priority {
        Some(CpuPriority::Normal) => {
            "give the delay line CPU priority with root, CAP_SYS_NICE or `ulimit -r 1`, start busy \
             programs with `chrt --idle 0`, or reduce the load"
        }
        Some(CpuPriority::Raised) => {
            "give longhaul's cgroup more CPU weight (in a cluster, the agents' CPU requests), or \
             reduce the load"
        }
        Some(CpuPriority::RealTime) | None => {
            "send less traffic, or use more CPUs (each line uses only one)"
        }
    }
}

/// Adds up the lateness of nodes over time, so that it outlasts agents that end or restart.
#[derive(Debug, Default)]
pub(crate) struct LatenessLedger {
    last: BTreeMap<NodeName, Lateness>,
    total: Lateness,
}

impl LatenessLedger {
    pub(crate) fn observe(&mut self, nodes: &[Node], statuses: &[Result<NodeStatus, String>]) {
        for (node, status) in nodes.iter().zip(statuses) {
            if let Ok(status) = status {
                self.record(&node.name, status.lateness);
            }
        }
    }

    fn record(&mut self, node: &NodeName, current: Lateness) {
        let before = self.last.insert(node.clone(), current);
        // A new agent counts from 0.
        let before = before.filter(|before| before.packets <= current.packets);
        self.total = self.total + current.since(before.unwrap_or_default());
    }

    pub(crate) fn take(&mut self) -> LatenessReport {
        LatenessReport(std::mem::take(&mut self.total))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::units::Span;

    fn lateness(late: u64, overloads: u64) -> Lateness {
        Lateness {
            packets: 4 * late,
            late,
            total_micros: 12_500 * late,
            max: Span::from_millis(80),
            overloads,
            dropped: 0,
            priority: Some(CpuPriority::RealTime),
        }
    }

    #[test]
    fn note_needs_an_overload_or_a_drop() {
        assert_eq!(LatenessReport(lateness(30, 0)).note(), None);
        assert_eq!(
            LatenessReport(lateness(30, 1)).note().as_deref(),
            Some(
                "note: the emulation could not keep up: 30 of 120 packets were late, by 12.5 ms on \
                 average and 80.0 ms at most; send less traffic, or use more CPUs (each line \
                 uses only one)"
            )
        );
        let unprivileged = Lateness {
            dropped: 1,
            priority: Some(CpuPriority::Normal),
            ..Lateness::default()
        };
        let note = LatenessReport(lateness(30, 0) + unprivileged)
            .note()
            .unwrap_or_default();
        for part in [": 1 packet was lost by mistake; ", "ulimit -r", "rmem_max"] {
            assert!(note.contains(part), "{note}");
        }
    }

    #[test]
    fn ledger_counts_each_packet_once_across_restarts() {
        let node = NodeName::numbered(1);
        let mut ledger = LatenessLedger::default();
        ledger.record(&node, lateness(100, 1));
        assert_eq!(ledger.take().0, lateness(100, 1));
        for current in [lateness(130, 2), lateness(130, 2), lateness(5, 0)] {
            ledger.record(&node, current);
        }
        assert_eq!(ledger.take().0, lateness(35, 1));
    }
}
