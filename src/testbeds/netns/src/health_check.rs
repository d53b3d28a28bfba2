//! Judges whether a running lab has been what its file describes: delays in place, servers running.
//!
//! The lab's own processes keep the evidence, so one check at the end covers the whole time.

use std::time::{Duration, Instant};

use super::Lab;
use super::client::unexpected;
use super::control_protocol::{LabRequest, LabResponse};
use super::job_evidence::{FaultNotice, LabEvidence};
use super::program_control::{self, ControlRequest, ProgramStatus, RecoveryState};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_network::intended::FaultCommand;
use longhaul_testbed::evidence::{
    DelayedPackets, FaultRecord, JobCriteria, JobEvidence, JobVerdict, judge,
};
use longhaul_testbed::lateness::LatenessLedger;
use longhaul_testbed::port::DelayGap;
use longhaul_testbed::{Testbed, TestbedError};

/// The time that restarting programs get after a test, which may have just ended their fault.
const RECOVERY_GRACE: Duration = Duration::from_secs(5);
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A reason to distrust a test that ran in a lab.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LabProblem {
    Gap(DelayGap),
    /// Describes a program that has ended although no command asked for that.
    Crash(String),
}

impl Lab {
    /// Returns the evidence of a test's lab, or `None` for any other.
    pub(super) fn evidence(&mut self) -> Result<Option<LabEvidence>, TestbedError> {
        let evidence = self.known_evidence()?;
        let mut faults = evidence.iter().flat_map(|evidence| &evidence.faults);
        if !faults.any(|fault| fault.command == FaultCommand::Reject) {
            return Ok(evidence);
        }

        // The lab learns the effects of rejections from the statuses that it relays.
        <dyn Testbed>::statuses(self)?;
        self.known_evidence()
    }

    /// Returns the faults of a lab that collects evidence, each with its effect.
    pub fn faults(&mut self) -> Result<Vec<FaultRecord>, TestbedError> {
        Ok(self.evidence()?.unwrap_or_default().faults)
    }

    /// Lets the faults from the index `first` to the latest affect nothing.
    pub fn allow_idle(&mut self, first: usize) -> Result<(), TestbedError> {
        FaultNotice::AllowIdle(first).send(self)
    }

    fn known_evidence(&mut self) -> Result<Option<LabEvidence>, TestbedError> {
        match self.exchange(LabRequest::Evidence)? {
            LabResponse::Evidence(evidence) => Ok(evidence),
            other => Err(unexpected(other)),
        }
    }

    /// Returns a warning for each server that other nodes cannot reach.
    pub fn loopback_warnings(&mut self) -> Result<Vec<Message>, TestbedError> {
        match self.exchange(LabRequest::LoopbackServers)? {
            LabResponse::LoopbackServers(servers) => Ok(servers
                .into_iter()
                .filter_map(|(node, address)| {
                    Some(Message::warning(format!(
                        "a server on `{}` {}",
                        self.nodes().get(node)?.name,
                        super::port_forward::describe_loopback(address)
                    )))
                })
                .collect()),
            other => Err(unexpected(other)),
        }
    }
}

/// Reports each finding of a lab once.
///
/// The lab returns all findings since its start, so the checker counts those that it has reported
/// and skips as many the next time.
pub struct LabHealthChecker {
    lab: Lab,
    evidence: LabEvidence,
    reported_gaps: usize,
    reported_crashes: usize,
    /// True once a query for crashes has failed. That is a finding, and ends these queries.
    has_lost_programs: bool,
    /// The programs at the final check.
    programs: Vec<ProgramStatus>,
    /// The findings that [`Self::judge`] has collected.
    found: JobEvidence,
    lateness: LatenessLedger,
    has_delays: bool,
    /// The counts of delayed packets at the start, and at the last check.
    first_counts: DelayedPackets,
    counts: DelayedPackets,
}

/// The point of a test at which its lab is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TestStage {
    /// The delays, and the faults in force, may still meet traffic.
    Running,
    /// `advice` says how a test reaches the delays.
    Finished { advice: &'static str },
}

fn has_impairments(status: &NodeStatus) -> bool {
    let row = status.row();
    row.downlink.is_some() || row.paths.iter().any(|path| !path.impairment.is_nothing())
}

impl LabHealthChecker {
    /// Connects to a lab whose test is about to begin.
    pub fn connect(name: &str) -> Result<Self, TestbedError> {
        let mut lab = Lab::connect(name)?;
        let statuses = <dyn Testbed>::statuses(&mut lab)?;
        // Packets that were late before the test do not affect it.
        let mut lateness = LatenessLedger::default();
        lateness.observe(lab.nodes(), &statuses);
        lateness.take();
        let total = lab.evidence()?.and_then(|evidence| evidence.packets);
        let counts = DelayedPackets::new(total, statuses.iter().flatten());

        Ok(Self {
            lab,
            found: JobEvidence::default(),
            lateness,
            has_delays: statuses.iter().flatten().any(has_impairments),
            first_counts: counts.clone(),
            counts,
            evidence: LabEvidence::default(),
            reported_gaps: 0,
            reported_crashes: 0,
            has_lost_programs: false,
            programs: Vec::new(),
        })
    }

    /// Inspects the lab, and judges the whole time since [`Self::connect`].
    pub fn judge(&mut self, stage: TestStage, criteria: JobCriteria) -> JobVerdict {
        let problems = match stage {
            TestStage::Running => self.check(),
            TestStage::Finished { .. } => self.final_check(),
        };
        let found = &mut self.found;
        found.breakdown = problems.as_ref().err().map(ToString::to_string);
        for problem in problems.into_iter().flatten() {
            match problem {
                LabProblem::Gap(gap) => found.gaps.push(gap),
                // Each final check reports the programs that have not recovered.
                LabProblem::Crash(crash) if found.crashes.contains(&crash) => {}
                LabProblem::Crash(crash) => found.crashes.push(crash),
            }
        }

        found.lateness = self.lateness.total();
        found.faults.clone_from(&self.evidence.faults);
        found.idle_delays = None;
        match stage {
            TestStage::Running => found.faults.retain(|record| !record.is_active),
            TestStage::Finished { advice } => {
                let is_idle = self.has_delays && self.counts.is_unchanged_since(&self.first_counts);
                found.idle_delays = is_idle.then_some(advice);
            }
        }
        judge(found, criteria)
    }

    /// Inspects the lab, and returns the findings since the previous call or the lab's start.
    /// Fails if the lab has ended.
    pub fn check(&mut self) -> Result<Vec<LabProblem>, TestbedError> {
        let crashes = self.new_crashes();
        // The holder records the differences in these statuses.
        let statuses = (&mut self.lab as &mut dyn Testbed).statuses()?;
        self.lateness.observe(self.lab.nodes(), &statuses);
        let gaps = self.lab.gaps()?;
        for (node, status) in self.lab.nodes().iter().zip(&statuses) {
            if let Err(why) = status
                && gaps.iter().all(|gap| gap.node != node.name)
            {
                return Err(format!("cannot check the delays of `{}`: {why}", node.name).into());
            }
        }
        let reported = std::mem::replace(&mut self.reported_gaps, gaps.len());
        let known = self.evidence.crossings.gaps.len();
        self.evidence = self.lab.evidence()?.unwrap_or_default();
        self.counts = DelayedPackets::new(self.evidence.packets, statuses.iter().flatten());
        let crossings = self.evidence.crossings.gaps.iter().skip(known).cloned();
        let gaps = gaps
            .into_iter()
            .skip(reported)
            .chain(crossings)
            .map(LabProblem::Gap);
        Ok(gaps
            .chain(crashes.into_iter().map(LabProblem::Crash))
            .collect())
    }

    /// Like [`Self::check`], but also reports the programs that restarts have not brought back.
    pub fn final_check(&mut self) -> Result<Vec<LabProblem>, TestbedError> {
        let mut findings = self.check()?;
        let deadline = Instant::now() + RECOVERY_GRACE;
        while !self.has_lost_programs {
            self.programs = program_control::list(&self.lab.info().name)?;
            if Instant::now() >= deadline
                || self.programs.iter().all(|status| status.recovery.is_none())
            {
                break;
            }
            std::thread::sleep(RECOVERY_POLL_INTERVAL);
            findings.extend(self.new_crashes().into_iter().map(LabProblem::Crash));
        }
        for status in &self.programs {
            if status.recovery == Some(RecoveryState::Failing) {
                findings.push(LabProblem::Crash(format!(
                    "program `{}` on `{}` has failed, and did not recover when restarted",
                    status.program, status.node
                )));
            }
        }
        Ok(findings)
    }

    /// Describes the restarts up to the final check.
    pub fn restart_warnings(&self) -> Vec<String> {
        self.programs
            .iter()
            .filter_map(|status| {
                let suffix = status
                    .recovery
                    .map_or("", |_| "; it was not ready at the end");
                Some(format!(
                    "restarts of program `{}` on `{}` after a failure: {}{suffix}",
                    status.program, status.node, status.restarts?
                ))
            })
            .collect()
    }

    /// Returns the partitions and changes up to the last check.
    pub fn faults(&self) -> &[FaultRecord] {
        &self.evidence.faults
    }

    /// Describes the findings that the checks may have missed.
    pub fn blind_spot(&self) -> Option<String> {
        let why = self.evidence.crossings.blind_spot.as_ref()?;
        Some(format!(
            "connections between nodes over Unix sockets may go unnoticed: {why}"
        ))
    }

    /// Describes what polling can miss. Many servers have a Unix socket, so this is no warning.
    pub fn polling_note(&self) -> Option<Message> {
        let note = self.evidence.crossings.polling_note.as_ref()?;
        Some(Message::note(note))
    }

    fn new_crashes(&mut self) -> Vec<String> {
        if self.has_lost_programs {
            return Vec::new();
        }
        match program_control::ask(&self.lab.info().name, &ControlRequest::Crashes) {
            Ok(crashes) => {
                let reported = std::mem::replace(&mut self.reported_crashes, crashes.len());
                crashes.into_iter().skip(reported).collect()
            }
            Err(program_control::ControlError::NoPrograms(_)) => Vec::new(),
            Err(error) => {
                self.has_lost_programs = true;
                vec![error.to_string()]
            }
        }
    }
}
