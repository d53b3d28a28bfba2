//! Decides whether the network of a job was as asked, and was used. Performs no I/O.
//!
//! `ci`, `lab run`, `wrap`, the labs of test runners and the Rust library all call [`judge`].

use std::collections::BTreeSet;
use std::fmt;

use super::FaultRecord;
use crate::lateness::LatenessReport;
use crate::port::DelayGap;
use longhaul_core::message::Message;
use longhaul_core::units::Span;
use longhaul_measure::Tolerance;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct JobCriteria {
    /// The allowed mean lateness.
    pub tolerance: Tolerance,
    /// False to only warn of delays, faults and servers without traffic.
    pub requires_traffic: bool,
}

impl Default for JobCriteria {
    fn default() -> Self {
        Self {
            tolerance: Tolerance {
                relative: 0.05,
                absolute: Span::from_millis(1),
            },
            requires_traffic: true,
        }
    }
}

/// The observations of a job's network.
#[derive(Debug, Clone, Default)]
pub struct JobEvidence {
    /// The reason why the network could not be inspected.
    pub breakdown: Option<String>,
    pub gaps: Vec<DelayGap>,
    /// The servers that have ended unplanned.
    pub crashes: Vec<String>,
    pub lateness: LatenessReport,
    pub faults: Vec<FaultRecord>,
    /// The options, such as `--only 5432`, whose servers got no packet.
    pub idle_servers: Vec<String>,
    /// Advice on reaching the delays, if there are some and their counters show no packet.
    pub idle_delays: Option<&'static str>,
}

impl JobEvidence {
    /// Returns `true` if the job has delays, and no packet met them.
    pub fn lacks_packets(&self) -> bool {
        // The counters of the delays miss what a fault has stopped, and restart after a gap.
        self.idle_delays.is_some()
            && self.breakdown.is_none()
            && self.gaps.is_empty()
            && !self.faults.iter().any(FaultRecord::has_met_traffic)
    }
}

/// A reason why a job that has passed proves nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobFinding {
    Breakdown(String),
    Gap(DelayGap),
    Crash(String),
    Late(String),
    /// A fault, a server or all delays met no traffic.
    Idle(String),
}

impl fmt::Display for JobFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Breakdown(why) => write!(f, "the network failed during the test: {why}"),
            Self::Gap(gap) => gap.fmt(f),
            Self::Crash(text) | Self::Late(text) | Self::Idle(text) => f.write_str(text),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct JobVerdict {
    /// The findings that fail the job, the most serious first.
    pub failures: Vec<JobFinding>,
    /// Messages that limit the verdict, but do not change it.
    pub remarks: Vec<Message>,
}

/// Judges a job. The result of its command is not considered.
pub fn judge(evidence: &JobEvidence, criteria: JobCriteria) -> JobVerdict {
    let mut verdict = JobVerdict::default();
    let failures = &mut verdict.failures;
    failures.extend(evidence.breakdown.clone().map(JobFinding::Breakdown));
    failures.extend(evidence.gaps.iter().cloned().map(JobFinding::Gap));
    failures.extend(evidence.crashes.iter().cloned().map(JobFinding::Crash));

    match evidence.lateness.excess(criteria.tolerance) {
        Some(text) => failures.push(JobFinding::Late(text)),
        None => verdict.remarks.extend(evidence.lateness.warning()),
    }

    let mut idle: Vec<_> = evidence
        .faults
        .iter()
        .filter_map(FaultRecord::finding)
        .collect();
    for option in &evidence.idle_servers {
        let advice = "check that the command uses this server";
        idle.push(format!("{option} met no packet; {advice}"));
    }
    if let Some(advice) = evidence.idle_delays
        && evidence.lacks_packets()
    {
        idle.push(format!("no packet was delayed during the test; {advice}"));
    }

    let mut seen = BTreeSet::new();
    for text in idle.into_iter().filter(|text| seen.insert(text.clone())) {
        if criteria.requires_traffic {
            verdict.failures.push(JobFinding::Idle(text));
        } else {
            verdict.remarks.push(Message::warning(text));
        }
    }
    verdict
}

impl JobVerdict {
    /// Returns the failures as lines, of which all gaps share one, and so do all crashes.
    /// `opt_out` is the caller's way to allow a lack of traffic.
    pub fn lines(&self, opt_out: &str) -> Vec<String> {
        let same_kind = |a: &JobFinding, b: &JobFinding| {
            matches!(
                (a, b),
                (JobFinding::Gap(_), JobFinding::Gap(_))
                    | (JobFinding::Crash(_), JobFinding::Crash(_))
            )
        };
        let groups = self.failures.chunk_by(same_kind);
        groups
            .map(|group| {
                let first = &group[0];
                let more = match group.len() - 1 {
                    0 => String::new(),
                    1 => " (and 1 more time)".to_owned(),
                    count => format!(" (and {count} more times)"),
                };
                match first {
                    JobFinding::Gap(_) => {
                        format!("delays were missing during the test: {first}{more}")
                    }
                    JobFinding::Crash(_) => {
                        format!("a server exited during the test: {first}{more}")
                    }
                    JobFinding::Idle(_) => format!("{first}; if that is intended, {opt_out}"),
                    JobFinding::Breakdown(_) | JobFinding::Late(_) => first.to_string(),
                }
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_core::topology::NodeName;
    use longhaul_network::intended::FaultCommand;

    fn with_fault(command: FaultCommand, affected: u64) -> JobEvidence {
        JobEvidence {
            faults: vec![FaultRecord::new(command, "db", affected)],
            idle_delays: Some("use them"),
            ..JobEvidence::default()
        }
    }

    #[test]
    fn only_a_fault_with_traffic_shows_that_the_delays_were_used() {
        for (command, affected, failures) in [
            (FaultCommand::Partition, 1, 0),
            (FaultCommand::Reject, 1, 0),
            (FaultCommand::Kill, 1, 1),
            (FaultCommand::Partition, 0, 2),
        ] {
            let verdict = judge(&with_fault(command, affected), JobCriteria::default());
            assert_eq!(verdict.failures.len(), failures, "{command:?} {affected}");
        }
    }

    #[test]
    fn opting_out_turns_only_missing_traffic_into_warnings() {
        let criteria = JobCriteria {
            requires_traffic: false,
            ..JobCriteria::default()
        };
        let mut evidence = with_fault(FaultCommand::Partition, 0);
        evidence.idle_servers.push("--only 80".to_owned());
        evidence.crashes.push("crash".to_owned());
        let verdict = judge(&evidence, criteria);
        assert_eq!(verdict.failures, [JobFinding::Crash("crash".to_owned())]);
        assert_eq!(verdict.remarks.len(), 3);
    }

    #[test]
    fn uncounted_fault_fails_with_the_way_to_count() {
        let mut evidence = with_fault(FaultCommand::Partition, 0);
        evidence.idle_delays = None;
        evidence.faults[0].uncounted = Some("no nftables".to_owned());
        let lines = judge(&evidence, JobCriteria::default()).lines("opt out");
        assert!(matches!(&lines[..], [line] if line.contains("longhaul kernel build")));
    }

    #[test]
    fn gaps_share_a_line_and_explain_missing_packets() {
        let gap = DelayGap::now(NodeName::numbered(1), "has lost its delays".to_owned());
        let evidence = JobEvidence {
            gaps: vec![gap; 3],
            idle_delays: Some("use them"),
            ..JobEvidence::default()
        };
        let lines = judge(&evidence, JobCriteria::default()).lines("opt out");
        assert_eq!(lines.len(), 1);
        assert!(lines[0].ends_with("(and 2 more times)"), "{lines:?}");
    }
}
