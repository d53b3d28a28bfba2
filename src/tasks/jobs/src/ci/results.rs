//! Writes the output directory of `longhaul ci`.

use std::ffi::OsString;
use std::fmt::{Display, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use serde_json::{Value, json};

use super::CiError;
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::storage;
use longhaul_network::timeline::StepSwitch;
use longhaul_testbed::evidence::{FaultRecord, JobCriteria};
use longhaul_testbed::lateness::LatenessReport;
use longhaul_testbed::port::DelayGap;

const SUMMARY: &str = "ci.json";
const JUNIT: &str = "junit.xml";
const MEASUREMENT: &str = "measure.json";

#[derive(Debug)]
pub struct JobResults {
    started: SystemTime,
    command: Vec<String>,
    pub project: Option<String>,
    /// The name of the lab's file.
    pub lab: Option<String>,
    /// The name of the timeline's file.
    pub timeline: Option<String>,
    pub(super) steps: Vec<StepRecord>,
    /// The last measurement, as JSON.
    pub(super) measurement: Option<String>,
    pub(super) is_proved: bool,
    pub(super) gaps_before_test: Vec<DelayGap>,
    pub(super) gaps: Vec<DelayGap>,
    pub(super) faults: Vec<FaultRecord>,
    /// The late packets of the test, or `None` if it has not finished.
    pub(super) lateness: Option<LatenessReport>,
    pub(super) criteria: JobCriteria,
    /// True if no packet was delayed during the test.
    pub(super) lacks_packets: bool,
    pub warnings: Vec<String>,
    /// The reason why `gaps` may be incomplete.
    pub(super) blind_spot: Option<String>,
    /// The servers that have ended unplanned; `None` if they were not watched.
    pub(super) crashes: Option<Vec<String>>,
    /// True if the subject was checked after the test.
    pub(super) is_judged: bool,
    /// The run of the test command, or `None` if it has not started.
    pub(super) test: Option<TestRun>,
    exit_code: u8,
    error: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct TestRun {
    /// The test command's exit code, or `None` if it was interrupted.
    pub(super) exit_code: Option<u8>,
    pub(super) duration: Duration,
    pub(super) has_timed_out: bool,
}

/// A step of the timeline.
#[derive(Debug)]
pub(super) struct StepRecord {
    pub(super) switch: StepSwitch,
    /// The time into the test at which the step was in force; `None` if it was never reached.
    pub(super) applied: Option<Duration>,
}

impl StepRecord {
    fn to_json(&self) -> Value {
        json!({
            "step": self.switch.step + 1,
            "due_seconds": self.switch.at.as_duration().as_secs_f64(),
            "applied_seconds": self.applied.map(|applied| applied.as_secs_f64()),
        })
    }
}

/// The result of a test case.
enum CaseResult<'a> {
    Passed,
    /// A pass with its evidence.
    PassedWith(&'a str),
    Skipped(&'a str),
    Failed(String),
}

/// Removes the files of an earlier job, so that they cannot be mistaken for this job's if it is
/// killed.
pub fn remove_earlier(folder: &Path) -> Result<(), CiError> {
    for file in [SUMMARY, JUNIT, MEASUREMENT].map(|name| folder.join(name)) {
        match fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Ok(text) if is_result_file(&text) => {
                fs::remove_file(&file).map_err(CiError::file("remove", &file))?;
            }
            _ => return Err(CiError::ForeignFile(file)),
        }
    }
    Ok(())
}

/// Returns `true` if `text` is the content of a file that `longhaul ci` wrote.
fn is_result_file(text: &str) -> bool {
    ["\"format\": \"longhaul/", "<testsuite name=\"longhaul ci\""]
        .iter()
        .any(|mark| text.contains(mark))
}

fn gaps_json(gaps: &[DelayGap]) -> Vec<Value> {
    gaps.iter()
        .map(|gap| {
            let at = humantime::format_rfc3339_millis(gap.at).to_string();
            json!({ "at": at, "node": gap.node, "cause": gap.cause })
        })
        .collect()
}

impl JobResults {
    pub fn new(command: &[OsString]) -> Self {
        Self {
            started: SystemTime::now(),
            command: command
                .iter()
                .map(|word| word.to_string_lossy().into_owned())
                .collect(),
            project: None,
            lab: None,
            timeline: None,
            steps: Vec::new(),
            crashes: None,
            is_judged: false,
            measurement: None,
            is_proved: false,
            gaps_before_test: Vec::new(),
            gaps: Vec::new(),
            blind_spot: None,
            faults: Vec::new(),
            lateness: None,
            criteria: JobCriteria::default(),
            lacks_packets: false,
            warnings: Vec::new(),
            test: None,
            exit_code: 2,
            error: None,
        }
    }

    /// Records the exit code or the error of the job.
    pub fn conclude(&mut self, outcome: &Result<u8, impl Display>) {
        match outcome {
            Ok(code) => self.exit_code = *code,
            Err(error) => self.error = Some(format!("{error:#}")),
        }
    }

    /// Returns the last line of a job that has ended without an error of its own.
    pub fn verdict(&self) -> String {
        let Some(TestRun {
            exit_code: Some(code),
            duration,
            has_timed_out,
        }) = self.test
        else {
            return "INCOMPLETE: the job was interrupted".to_owned();
        };
        let outcome = match code {
            _ if has_timed_out => "FAIL: the test timed out after".to_owned(),
            0 => "PASS: the test passed in".to_owned(),
            code => format!("FAIL: the test exited with code {code} after"),
        };
        let place = match &self.project {
            Some(project) => format!("on project `{project}`"),
            None => "in a temporary lab".to_owned(),
        };
        format!(
            "{outcome} {:.1} s; {}; {place}",
            duration.as_secs_f64(),
            self.main_finding()
        )
    }

    fn excess_lateness(&self) -> Option<String> {
        self.lateness?.excess(self.criteria.tolerance)
    }

    /// Returns the most serious finding about the circumstances of the test.
    fn main_finding(&self) -> &'static str {
        if !self.gaps.is_empty() {
            "delays were missing meanwhile"
        } else if self.crashes.as_ref().is_some_and(|all| !all.is_empty()) {
            "a server exited meanwhile"
        } else if self.excess_lateness().is_some() {
            "the emulation was late meanwhile"
        } else if self.lacks_packets {
            "it sent no packet over a delayed path"
        } else if !self.is_proved {
            "the delays were not measured"
        } else if self.blind_spot.is_some() {
            "the delays could not be watched fully"
        } else if self.faults.iter().any(|fault| fault.finding().is_some()) {
            "the delays held, but a fault affected nothing"
        } else {
            "the delays held"
        }
    }

    pub fn write(&self, folder: &Path) -> Result<(), CiError> {
        // The test may have written its own report under one of these names.
        remove_earlier(folder)?;
        if let Some(measurement) = &self.measurement {
            storage::write(&folder.join(MEASUREMENT), measurement)?;
        }
        storage::write(&folder.join(JUNIT), self.junit())?;
        let summary = WithFormat {
            format: formats::CI,
            document: self.summary(),
        };
        Ok(storage::write(&folder.join(SUMMARY), summary.to_json())?)
    }

    fn summary(&self) -> Value {
        let test = self.test.as_ref().map(|test| {
            json!({ "exit_code": test.exit_code, "seconds": test.duration.as_secs_f64(), "timed_out": test.has_timed_out })
        });
        let steps: Vec<Value> = self.steps.iter().map(StepRecord::to_json).collect();
        json!({
            "project": self.project,
            "lab": self.lab,
            "timeline": self.timeline.as_ref().map(|file| json!({ "file": file, "steps": steps })),
            "crashes": self.crashes,
            "command": self.command,
            "started": humantime::format_rfc3339_seconds(self.started).to_string(),
            "exit_code": self.exit_code,
            "error": self.error,
            "proved": self.is_proved,
            "gaps_before_test": gaps_json(&self.gaps_before_test),
            "gaps": gaps_json(&self.gaps),
            "blind_spot": self.blind_spot,
            "faults": self.faults,
            "lateness": self.lateness.as_ref().map(LatenessReport::document),
            "warnings": self.warnings,
            "test": test,
        })
    }

    fn failure_message(&self) -> String {
        self.error
            .clone()
            .unwrap_or_else(|| "interrupted".to_owned())
    }

    /// Returns a case that fails with all `findings`, and passes only if none can have been missed.
    fn without(&self, findings: &[impl ToString]) -> CaseResult<'_> {
        let lines: Vec<String> = findings.iter().map(ToString::to_string).collect();
        match lines.as_slice() {
            [] if self.is_judged => CaseResult::Passed,
            [] if self.test.is_some() => CaseResult::Skipped("the job ended early"),
            [] => CaseResult::Skipped("the test was not run"),
            _ => CaseResult::Failed(lines.join("\n")),
        }
    }

    fn cases(&self) -> Vec<(&'static str, CaseResult<'_>)> {
        let has_started = self.test.is_some();
        let proof = match (self.is_proved, has_started) {
            (true, _) => CaseResult::Passed,
            (false, true) => {
                CaseResult::Skipped("fewer than two nodes were running before the test")
            }
            (false, false) => CaseResult::Failed(self.failure_message()),
        };
        let test = match &self.test {
            None => CaseResult::Skipped("the test was not run"),
            Some(TestRun {
                has_timed_out: true,
                ..
            }) => CaseResult::Failed("timed out".to_owned()),
            Some(TestRun {
                exit_code: Some(0), ..
            }) => CaseResult::Passed,
            Some(TestRun {
                exit_code: Some(code),
                ..
            }) => CaseResult::Failed(format!("exit code {code}")),
            Some(_) => CaseResult::Failed(self.failure_message()),
        };
        let job = self
            .error
            .clone()
            .map_or(CaseResult::Passed, CaseResult::Failed);
        let mut lapses: Vec<_> = self.gaps.iter().map(ToString::to_string).collect();
        lapses.extend(self.excess_lateness());
        let held = match (self.without(&lapses), &self.blind_spot) {
            (CaseResult::Passed, Some(why)) => CaseResult::Skipped(why),
            (held, _) => held,
        };
        let mut cases = vec![
            ("the delays are proved", proof),
            ("the delays hold during the test", held),
            ("the test passes", test),
            ("the job ends without an error", job),
        ];
        if let Some(crashes) = &self.crashes {
            cases.push(("the servers keep running", self.without(crashes)));
        }
        cases
    }

    fn junit(&self) -> String {
        let mut cases: Vec<_> = self
            .cases()
            .into_iter()
            .map(|(name, case)| (name.to_owned(), case))
            .collect();
        let counts: Vec<_> = self.faults.iter().map(ToString::to_string).collect();
        for ((number, record), count) in (1..).zip(&self.faults).zip(&counts) {
            let case = match (record.finding(), record.affected) {
                (Some(finding), _) if self.criteria.requires_traffic => CaseResult::Failed(finding),
                (_, 0) => CaseResult::Skipped(count),
                _ => CaseResult::PassedWith(count),
            };
            cases.push((
                escape(&format!("fault {number} meets traffic: {}", record.fault)),
                case,
            ));
        }
        let failures = cases
            .iter()
            .filter(|(_, case)| matches!(case, CaseResult::Failed(_)))
            .count();
        let skipped = cases
            .iter()
            .filter(|(_, case)| matches!(case, CaseResult::Skipped(_)))
            .count();
        let mut xml = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"longhaul ci\" tests=\"{}\" \
             failures=\"{}\" errors=\"0\" skipped=\"{}\" time=\"{:.3}\">\n",
            cases.len(),
            failures,
            skipped,
            self.started.elapsed().unwrap_or_default().as_secs_f64(),
        );
        let subject = self.project.as_deref().or(self.lab.as_deref());
        let class = escape(subject.unwrap_or("longhaul"));
        for (name, case) in &cases {
            let body = match case {
                CaseResult::Passed => String::new(),
                CaseResult::PassedWith(text) => {
                    format!("<system-out>{}</system-out>", escape(text))
                }
                CaseResult::Skipped(why) => format!("<skipped message=\"{}\"/>", escape(why)),
                CaseResult::Failed(why) => {
                    format!("<failure message=\"{0}\">{0}</failure>", escape(why))
                }
            };
            let _ = writeln!(
                xml,
                "    <testcase classname=\"{class}\" name=\"{name}\">{body}</testcase>"
            );
        }
        xml + "  </testsuite>\n</testsuites>\n"
    }
}

/// Escapes text for XML, which cannot hold most control characters at all.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '<' | '>' | '&' | '"' | '\n' | '\t' => {
                let _ = write!(escaped, "&#{};", u32::from(c));
            }
            '\0'..='\x1f' | '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn setup_error_is_reported_as_failure() {
        let mut results = JobResults::new(&["true".into()]);
        results.conclude(&Err("<db> \"died\"\u{1b}"));
        let xml = results.junit();
        assert!(
            xml.contains("failures=\"2\" errors=\"0\" skipped=\"2\""),
            "{xml}"
        );
        assert!(xml.contains("&#60;db&#62; &#34;died&#34;\u{fffd}"), "{xml}");
        assert_eq!(results.summary()["exit_code"], 2);
    }

    #[test]
    fn delays_do_not_pass_as_held_if_gaps_may_be_missing() {
        let mut results = JobResults::new(&["true".into()]);
        results.is_judged = true;
        results.blind_spot = Some("no <table>".to_owned());
        let case = "hold during the test\"><skipped message=\"no &#60;table&#62;\"/>";
        assert!(results.junit().contains(case), "{}", results.junit());
        assert_eq!(results.summary()["blind_spot"], "no <table>");
    }

    #[test]
    fn results_keep_the_fields_of_release_0_3() {
        let released = longhaul_harness::fixtures::folder("0.3.0").join("ci");
        for job in ["passed", "gap"] {
            let [summary, junit] = [SUMMARY, JUNIT]
                .map(|file| fs::read_to_string(released.join(job).join(file)).unwrap());
            let old: Value = summary.parse().unwrap();
            let text = |value: &Value| value.as_str().map(str::to_owned);
            let time = |value: &Value| humantime::parse_rfc3339(value.as_str().unwrap()).unwrap();
            let gaps = old["gaps"].as_array().unwrap().iter().map(|gap| DelayGap {
                at: time(&gap["at"]),
                node: longhaul_core::json::from_value(gap["node"].clone()).unwrap(),
                cause: text(&gap["cause"]).unwrap(),
            });
            let results = JobResults {
                started: time(&old["started"]),
                command: longhaul_core::json::from_value(old["command"].clone()).unwrap(),
                project: text(&old["project"]),
                is_proved: true,
                is_judged: true,
                gaps: gaps.collect(),
                test: Some(TestRun {
                    exit_code: Some(0),
                    duration: Duration::from_secs_f64(old["test"]["seconds"].as_f64().unwrap()),
                    has_timed_out: false,
                }),
                exit_code: longhaul_core::json::from_value(old["exit_code"].clone()).unwrap(),
                error: text(&old["error"]),
                ..JobResults::new(&[])
            };
            let mut new = results.summary();
            new["format"] = formats::CI.into();
            for (field, value) in old.as_object().unwrap() {
                assert_eq!(new.get(field), Some(value), "{job}: {field}");
            }
            for case in junit.lines().filter(|line| line.contains("<testcase")) {
                assert!(results.junit().contains(case), "{job}: {case}");
            }
        }
    }
}
