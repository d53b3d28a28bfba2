//! The steps of a job: start the servers, wait for them, verify the delays, run the test, judge it
//! and clean up.

mod judgement;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::error::command_line;
use super::results::{JobResults, StepRecord, TestRun};
use super::timeline::TimelineCursor;
use super::{CiError, JobFrontend, SystemUnderTest};
use longhaul_compose::ProjectReadiness;
use longhaul_core::child::{Child, Start};
use longhaul_core::message::Message;
use longhaul_measure::Verdict;
use longhaul_network::intended::IntendedNetwork;
use longhaul_network::timeline::{TableTimeline, write_moment};
use longhaul_testbed::evidence::JobCriteria;
use longhaul_testbed::port::{MonitorEvent, UnresolvedDelays, mismatch};
use longhaul_verify::{LiveSettings, MeasurementListener, measure_in_force};

const TICK: Duration = Duration::from_millis(20);

/// Interval between health checks of the services.
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of attempts to get a conclusive measurement. On a busy machine, some are
/// inconclusive.
const ATTEMPTS: u32 = 3;

/// Exit code after `--timeout`, the same as that of `timeout(1)`.
const TIMED_OUT: u8 = 124;

#[derive(Debug)]
pub struct JobConfig {
    /// The test and its arguments.
    pub command: Vec<OsString>,
    pub delays: UnresolvedDelays,
    pub timeline: Option<TableTimeline>,
    /// Its tolerance also applies to the measurement before the test.
    pub criteria: JobCriteria,
    /// True if the user has set the probe interval.
    pub is_interval_fixed: bool,
    pub timeout: Option<Duration>,
    /// Timeout for the servers to become ready.
    pub wait_timeout: Duration,
}

impl JobConfig {
    /// Returns the delays of every file that the job uses.
    pub fn all_delays(&self) -> impl Iterator<Item = UnresolvedDelays> {
        let files = self.timeline.iter().flat_map(TableTimeline::files);
        std::iter::once(self.delays.clone()).chain(files.map(|file| self.step_delays(file.clone())))
    }

    fn step_delays(&self, (place, table): (String, IntendedNetwork)) -> UnresolvedDelays {
        UnresolvedDelays {
            table,
            place,
            backends: self.delays.backends.clone(),
        }
    }
}

/// One run of a test against a subject.
pub struct Job<'a> {
    config: &'a JobConfig,
    system: &'a mut dyn SystemUnderTest,
    frontend: &'a dyn JobFrontend,
    results: &'a mut JobResults,
    /// The largest number of nodes that had delays at once.
    max_nodes: usize,
    /// The notes on readiness that have been printed.
    notes: BTreeSet<Message>,
}

/// The reason why a job ends early.
enum EarlyExit {
    Signal(u8),
    Error(CiError),
}

impl<E: Into<CiError>> From<E> for EarlyExit {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Signals a child, which may have exited already.
fn signal_child(child: &Child, signal: Signal) {
    if let Ok(pid) = i32::try_from(child.id()) {
        let _ = kill(Pid::from_raw(pid), signal);
    }
}

impl<'a> Job<'a> {
    pub fn new(
        config: &'a JobConfig,
        system: &'a mut dyn SystemUnderTest,
        frontend: &'a dyn JobFrontend,
        results: &'a mut JobResults,
    ) -> Self {
        Self {
            config,
            system,
            frontend,
            results,
            max_nodes: 0,
            notes: BTreeSet::new(),
        }
    }

    /// Runs all steps, and returns the exit code.
    pub fn run(mut self) -> Result<u8, CiError> {
        let outcome = match self.run_steps() {
            Ok(code) => Ok(code),
            Err(EarlyExit::Signal(signal)) => Ok(128 + signal),
            Err(EarlyExit::Error(error)) => Err(error),
        };
        self.results.crashes = self.system.crashes();
        match (outcome, self.system.clean_up(self.frontend)) {
            (Ok(0), Err(error)) => Err(error),
            (outcome, Err(error)) => {
                self.frontend.print(Message::error(error));
                outcome
            }
            (outcome, Ok(())) => outcome,
        }
    }

    fn run_steps(&mut self) -> Result<u8, EarlyExit> {
        self.start()?;
        self.wait_until_ready()?;
        self.watch(true)?;
        for delays in self.config.all_delays() {
            self.system.check(&delays)?;
        }
        self.system.complete(&self.config.delays)?;
        self.prove()?;
        let packets = self.system.target().delayed_packets()?;
        // Packets that were late before the test do not affect it.
        self.system.target().take_lateness_now();
        self.system.begin_test();
        let code = self.test()?;
        self.watch(true)?;

        let mut objections = self.judge(&packets)?.into_iter();
        // A test that has failed keeps its own exit code.
        let decisive = match code {
            0 => self.hidden_failure().or_else(|| objections.next()),
            _ => None,
        };
        for objection in objections {
            self.frontend.print(Message::warning(objection));
        }
        decisive.map_or(Ok(code), |objection| Err(objection.into()))
    }

    /// Records and prints new gaps. Other events are printed once the test has started.
    fn watch(&mut self, is_final: bool) -> Result<(), CiError> {
        let has_started = self.results.test.is_some();
        for event in self.system.watch(is_final)? {
            match event {
                MonitorEvent::Gap(gap) if has_started => {
                    self.frontend.print(Message::warning(&gap));
                    self.results.gaps.push(gap);
                }
                MonitorEvent::Gap(gap) => {
                    self.frontend
                        .print(Message::note(format!("before the test: {gap}")));
                    self.results.gaps_before_test.push(gap);
                }
                MonitorEvent::Note(note) if has_started => self.frontend.print(note),
                MonitorEvent::BlindSpot(note) if has_started => {
                    self.frontend.print(Message::warning(&note));
                    self.results.blind_spot = Some(note);
                }
                MonitorEvent::Note(_) | MonitorEvent::BlindSpot(_) => {}
            }
        }
        self.max_nodes = self.max_nodes.max(self.system.target().nodes().len());
        Ok(())
    }

    /// Waits briefly for a signal, then checks the subject for changes.
    fn tick(&mut self) -> Result<(), EarlyExit> {
        if let Some(signal) = self.frontend.wait_for_signal(TICK) {
            return Err(EarlyExit::Signal(signal));
        }
        Ok(self.watch(false)?)
    }

    /// Runs a command to completion while watching the subject, calling `on_tick` periodically.
    /// Signals to this process are forwarded to the command.
    fn supervise(
        &mut self,
        command: &mut Command,
        mut on_tick: impl FnMut(&mut Self, &Child) -> Result<(), CiError>,
    ) -> Result<ExitStatus, EarlyExit> {
        let mut child = command
            .start()
            .map_err(|cause| CiError::run(command, cause))?;
        let mut stop = None;
        loop {
            // Check for signals first: a signal from the terminal also ends the command.
            let outcome = self.tick().and_then(|()| Ok(on_tick(self, &child)?));
            if let Err(reason) = outcome {
                match reason {
                    EarlyExit::Signal(number) => {
                        let signal = Signal::try_from(i32::from(number));
                        signal_child(&child, signal.unwrap_or(Signal::SIGTERM));
                    }
                    EarlyExit::Error(_) if stop.is_none() => signal_child(&child, Signal::SIGTERM),
                    EarlyExit::Error(_) => {}
                }
                stop.get_or_insert(reason);
            }
            if let Some(status) = child
                .try_wait()
                .map_err(|cause| CiError::run(command, cause))?
            {
                return stop.map_or(Ok(status), Err);
            }
        }
    }

    fn start(&mut self) -> Result<(), EarlyExit> {
        let Some(mut command) = self.system.begin(&self.config.delays)? else {
            return Ok(());
        };
        self.frontend
            .prepare_tool(&mut command, "starting the project");
        let status = self.supervise(&mut command, |_, _| Ok(()));
        self.frontend
            .finish_tool(status.as_ref().is_ok_and(ExitStatus::success));
        let status = status?;
        if status.success() {
            return Ok(());
        }
        // Prefer the error of a failed service, which is more informative.
        self.awaited()?;
        let command = command_line(&command);
        Err(CiError::Start { command, status }.into())
    }

    /// Describes a server that is not ready yet, if there is one. Fails if a server has failed.
    fn awaited(&mut self) -> Result<Option<String>, CiError> {
        match self.system.readiness()? {
            ProjectReadiness::Waiting(why) => Ok(Some(why)),
            ProjectReadiness::Failed(why, log) => {
                for line in log {
                    self.frontend.print(Message::failure(format!("  | {line}")));
                }
                Err(CiError::ServerFailed(why))
            }
            ProjectReadiness::Ready(notes) => {
                for note in notes {
                    if self.notes.insert(note.clone()) {
                        self.frontend.print(note);
                    }
                }
                Ok(None)
            }
        }
    }

    fn wait_until_ready(&mut self) -> Result<(), EarlyExit> {
        let waited = self.config.wait_timeout;
        let deadline = Instant::now() + waited;
        let mut last = String::new();
        while let Some(why) = self.awaited()? {
            if Instant::now() >= deadline {
                return Err(CiError::NotReady { why, waited }.into());
            }
            if why != last {
                self.frontend
                    .print(Message::progress(format!("waiting: {why}")));
                last = why;
            }
            let next = Instant::now() + HEALTH_INTERVAL;
            while Instant::now() < next {
                self.tick()?;
            }
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), EarlyExit> {
        self.watch(true)?;
        self.tick()
    }

    /// Measures the delays between the running nodes, and fails unless they are within tolerance.
    fn prove(&mut self) -> Result<(), EarlyExit> {
        let listener = MeasurementListener {
            steps: &|_, _| {},
            begins: &|_| {},
            is_interrupted: &|| false,
        };
        for _ in 0..ATTEMPTS {
            self.settle()?;
            let names = self.system.target().names();
            if names.len() < 2 {
                self.frontend.print(Message::warning(
                    "fewer than two nodes are running, so there is no path to measure \
                     before the test",
                ));
                return Ok(());
            }
            let awake = self.system.target().keep_awake()?;
            let settings = LiveSettings {
                options: &|applied| self.frontend.measure_options(applied),
                period: None,
                is_interval_fixed: self.config.is_interval_fixed,
                tolerance: self.config.criteria.tolerance,
                listener,
            };
            let result = measure_in_force(self.system.target(), settings);
            drop(awake);
            self.settle()?;
            // Check the services before the result: one that failed or finished during the
            // measurement would explain an error.
            self.wait_until_ready()?;
            self.system.check(&self.config.delays)?;
            if self.system.target().names() != names {
                continue;
            }
            let result = result?;
            self.results.measurement = Some(self.frontend.report(&result));
            match result.comparison.verdict {
                Verdict::Pass => {
                    self.results.is_proved = true;
                    return Ok(());
                }
                Verdict::Fail => return Err(CiError::OutOfTolerance.into()),
                Verdict::NotMeasured => {}
            }
        }
        Err(CiError::Inconclusive(ATTEMPTS).into())
    }

    /// Runs the test, and returns its exit code.
    fn test(&mut self) -> Result<u8, EarlyExit> {
        let mut argv = self.system.launcher();
        argv.extend_from_slice(&self.config.command);
        let mut command = self.frontend.test_command(&argv);
        command.envs(self.system.environment());
        let mut cursor = TimelineCursor::new(self.config.timeline.as_ref());
        self.results.test = Some(TestRun::default());
        self.switch_if_due(&mut cursor, None)?;
        let started = Instant::now();
        let mut has_timed_out = false;
        let status = self.supervise(&mut command, |job, child| {
            if let Some(limit) = job.config.timeout
                && started.elapsed() >= limit
                && !has_timed_out
            {
                let limit = humantime::format_duration(limit);
                job.frontend.print(Message::result(format!(
                    "the test timed out after {limit}; stopping it"
                )));
                has_timed_out = true;
                signal_child(child, Signal::SIGTERM);
            }
            job.switch_if_due(&mut cursor, Some(started))
        });
        self.note_steps_not_reached(cursor);
        let status = status?;
        let code = status
            .signal()
            .map_or(status.code(), |signal| Some(128 + signal));
        let code = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2);
        let code = if has_timed_out { TIMED_OUT } else { code };
        self.results.test = Some(TestRun {
            exit_code: Some(code),
            duration: started.elapsed(),
            has_timed_out,
        });
        Ok(code)
    }

    /// Applies the step that is due. `started` is `None` just before the start of the test.
    fn switch_if_due(
        &mut self,
        cursor: &mut TimelineCursor,
        started: Option<Instant>,
    ) -> Result<(), CiError> {
        let elapsed = || started.map_or(Duration::ZERO, |started| started.elapsed());
        let Some((switch, timeline)) = cursor.due(elapsed()).zip(self.config.timeline.as_ref())
        else {
            return Ok(());
        };
        let next = self
            .config
            .step_delays(timeline.table(switch.step).map_err(mismatch)?);
        self.system
            .target()
            .announce_step(cursor.reach_outage(switch.step))?;
        self.system.target().follow(&next)?;
        self.watch(false)?;
        self.results.steps.push(StepRecord {
            switch,
            applied: Some(elapsed()),
        });
        self.frontend.print(Message::result(format!(
            "timeline: +{} step {} ({})",
            write_moment(switch.at),
            switch.step + 1,
            next.place
        )));
        Ok(())
    }

    fn note_steps_not_reached(&mut self, cursor: TimelineCursor) {
        self.results.faults = cursor.missed_outages();
        let rest = cursor.not_reached();
        if let Some(first) = rest.first() {
            self.frontend.print(Message::warning(format!(
                "the test ended before step {} of {} of the timeline, which was due at +{}",
                first.step + 1,
                first.step + rest.len(),
                write_moment(first.at)
            )));
        }
        self.results
            .steps
            .extend(rest.into_iter().map(|switch| StepRecord {
                switch,
                applied: None,
            }));
    }
}
