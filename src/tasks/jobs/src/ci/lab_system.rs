//! A lab as the subject of a job.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::{CiError, JobFrontend, SystemUnderTest};
use longhaul_compose::ProjectReadiness;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_netns::{Lab, LabHealthChecker, LabProblem, program_control};
use longhaul_testbed::TestbedError;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::own_process::own_program;
use longhaul_testbed::port::{ConnectedTestbed, MonitorEvent, UnresolvedDelays};

/// Pause between checks during the test. They only make warnings timely, as the last check covers
/// the whole time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum ratio of the pause to the duration of a check, which matters in large labs.
const CHECK_SHARE: u32 = 20;

/// The folder for the programs' logs, inside that of the results.
pub const LAB_LOGS: &str = "lab-logs";

/// A running lab with its delays and programs. Dropping it removes the lab.
pub struct LabUnderTest {
    testbed: ConnectedTestbed,
    health_checker: LabHealthChecker,
    /// The node that runs the test; `None` for this machine.
    node: Option<String>,
    /// The folder of the job's results.
    out: Option<PathBuf>,
    /// The programs' logs.
    logs: Vec<PathBuf>,
    crashes: Vec<String>,
    /// A finding before the test fails the job at once, as a lab does not repair itself.
    first_finding: Option<String>,
    next_check: Instant,
}

impl LabUnderTest {
    pub fn new(lab: Lab, node: Option<String>, out: Option<PathBuf>) -> Result<Self, TestbedError> {
        if let Some(node) = &node {
            lab.find_node(node)?;
        }
        let programs = program_control::list(&lab.info().name)?;
        Ok(Self {
            health_checker: LabHealthChecker::connect(&lab.info().name)?,
            testbed: lab.into(),
            node,
            out,
            logs: programs.into_iter().map(|program| program.log).collect(),
            crashes: Vec::new(),
            first_finding: None,
            next_check: Instant::now(),
        })
    }
}

impl SystemUnderTest for LabUnderTest {
    fn target(&mut self) -> &mut ConnectedTestbed {
        &mut self.testbed
    }

    fn readiness(&self) -> Result<ProjectReadiness, TestbedError> {
        Ok(match &self.first_finding {
            Some(finding) => ProjectReadiness::Failed(finding.clone(), Vec::new()),
            None => ProjectReadiness::Ready(Vec::new()),
        })
    }

    fn check(&self, delays: &UnresolvedDelays) -> Result<(), TestbedError> {
        self.testbed
            .fit(delays.table.clone(), &delays.place)
            .map(drop)
    }

    fn watch(&mut self, is_final: bool) -> Result<Vec<MonitorEvent>, TestbedError> {
        let started = Instant::now();
        let mut events = Vec::new();
        if !is_final && started < self.next_check {
            return Ok(events);
        }
        let findings = if is_final {
            self.health_checker.final_check()?
        } else {
            self.health_checker.check()?
        };
        for finding in findings {
            match finding {
                LabProblem::Gap(gap) => {
                    self.first_finding.get_or_insert_with(|| gap.to_string());
                    events.push(MonitorEvent::Gap(gap));
                }
                // Each final check reports the programs that have not recovered.
                LabProblem::Crash(crash) if is_final && self.crashes.contains(&crash) => {}
                LabProblem::Crash(crash) => {
                    events.push(MonitorEvent::Note(Message::warning(&crash)));
                    self.first_finding.get_or_insert_with(|| crash.clone());
                    self.crashes.push(crash);
                }
            }
        }
        events.extend(
            self.health_checker
                .blind_spot()
                .filter(|_| is_final)
                .map(MonitorEvent::BlindSpot),
        );
        if is_final {
            events.extend(self.health_checker.polling_note().map(MonitorEvent::Note));
        }
        self.next_check = Instant::now() + CHECK_INTERVAL.max(started.elapsed() * CHECK_SHARE);
        Ok(events)
    }

    fn crashes(&self) -> Option<Vec<String>> {
        Some(self.crashes.clone())
    }

    fn warnings(&self) -> Vec<String> {
        self.health_checker.restart_warnings()
    }

    fn launcher(&self) -> Vec<OsString> {
        let Some(node) = &self.node else {
            return Vec::new();
        };
        let mut words = vec![own_program().get_program().to_owned()];
        words.extend(["lab", "exec", node, "--"].map(OsString::from));
        words
    }

    fn environment(&self) -> Vec<(&'static str, OsString)> {
        vec![(LAB_VARIABLE, (&self.testbed.identity.name).into())]
    }

    fn advice_without_packets(&self) -> &'static str {
        if self.node.is_some() {
            return "connect to another node by its name, as only packets between nodes are delayed";
        }
        "run clients with --on, `lab exec` or `lab forward --client`, as only packets between nodes \
         are delayed"
    }

    /// Saves the programs' logs, which are removed with the lab.
    fn clean_up(&mut self, _frontend: &dyn JobFrontend) -> Result<(), CiError> {
        let Some(folder) = self.out.as_ref().map(|out| out.join(LAB_LOGS)) else {
            return Ok(());
        };
        for log in self.logs.iter().filter(|log| log.exists()) {
            fs::create_dir_all(&folder).map_err(CiError::file("make", &folder))?;
            let copy = folder.join(log.file_name().unwrap_or_default());
            fs::copy(log, &copy)
                .map_err(remedy::writing)
                .map_err(CiError::file("write", &copy))?;
        }
        Ok(())
    }
}
