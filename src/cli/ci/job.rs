//! The steps of `longhaul ci`: start the project, wait for it, verify the delays, run the test and
//! clean up.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::CiArgs;
use super::results::{Results, TestRun};
use crate::cli::signals::{Signals, unblocked};
use crate::cli::target::CI_PROJECT_VARIABLE;
use crate::cli::{hold, measure, terminal, tree};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::Verdict;
use longhaul_network::timeline::{Tables, write_moment};
use longhaul_testbed::containers::{Compose, Project, Readiness, Snapshot};
use longhaul_testbed::port::{Delays, Event, HOLDER_VARIABLE, Holder, Target, is_positional};
use longhaul_testbed::verification::{Listener, measure_in_force};

const TICK: Duration = Duration::from_millis(20);

/// Interval between health checks of the services.
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of attempts to get a conclusive measurement. On a busy machine, some are
/// inconclusive.
const ATTEMPTS: u32 = 3;

/// Exit code after `--timeout`, the same as that of `timeout(1)`.
const TIMED_OUT: u8 = 124;

/// A run of `longhaul ci`, which holds the lock on its compose project.
pub(super) struct Job<'a> {
    pub(super) args: &'a CiArgs,
    pub(super) compose: Compose,
    pub(super) project: Project,
    pub(super) before: Snapshot,
    pub(super) holder: Holder,
    pub(super) target: Target,
    pub(super) signals: Signals,
    pub(super) results: &'a mut Results,
    /// The largest number of nodes that had delays at once.
    pub(super) max_nodes: usize,
}

/// The reason why a CI job ends early.
enum Stop {
    Signal(u8),
    Error(anyhow::Error),
}

impl<E: Into<anyhow::Error>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

/// Prints a status line to standard error, as standard output is reserved for the test command.
fn print_status(line: &str) {
    // A closed standard error must not prevent the clean-up.
    let _ = writeln!(terminal::errors(), "{line}");
}

/// Signals a child, which may have exited already.
fn signal_child(child: &Child, signal: Signal) {
    if let Ok(pid) = i32::try_from(child.id()) {
        let _ = kill(Pid::from_raw(pid), signal);
    }
}

fn to_stderr(command: &mut Command) -> io::Result<&mut Command> {
    let stderr = io::stderr().as_fd().try_clone_to_owned()?;
    Ok(command.stdin(Stdio::null()).stdout(stderr))
}

impl Job<'_> {
    /// Runs all steps except the clean-up, and returns the exit code.
    pub(super) fn run(&mut self, delays: &Delays, timeline: Option<&Tables>) -> anyhow::Result<u8> {
        match self.run_steps(delays, timeline) {
            Ok(code) => Ok(code),
            Err(Stop::Signal(signal)) => Ok(128 + signal),
            Err(Stop::Error(error)) => Err(error),
        }
    }

    fn run_steps(&mut self, delays: &Delays, timeline: Option<&Tables>) -> Result<u8, Stop> {
        // A matrix without names is matched to the containers by position, so all must be running.
        let needs_all = is_positional(delays.table.matrix().names());
        if !needs_all {
            self.target.follow(delays)?;
        }
        self.start()?;
        self.wait_until_ready()?;
        self.project.check(delays)?;
        for (origin, table) in timeline.map_or(&[][..], Tables::files) {
            self.project
                .check(&step_delays(delays, (origin.clone(), table.clone())))?;
        }
        if needs_all {
            self.target.follow(delays)?;
        }
        self.prove(delays)?;
        let packets = self.delayed_packets()?;
        let code = self.test(delays, timeline)?;
        let events = self.target.watch_now()?;
        self.record_events(events);
        if !packets.is_empty() && packets == self.delayed_packets()? {
            print_status(
                "note: no packet was delayed during the test; if it connects to published ports, add --host-region",
            );
        }
        Ok(self.judge(code)?)
    }

    /// Returns the number of packets that each node has delayed so far.
    fn delayed_packets(&mut self) -> anyhow::Result<Vec<u64>> {
        let statuses = self.target.testbed().statuses()?;
        Ok(statuses
            .iter()
            .flatten()
            .filter_map(|status| Some(status.traffic?.packets))
            .collect())
    }

    /// Records new periods in which delays were missing, and prints the events once the test has
    /// started.
    fn record_events(&mut self, events: Vec<Event>) {
        self.max_nodes = self.max_nodes.max(self.target.nodes().len());
        let gaps = self.target.take_gaps();
        if self.results.test.is_some() {
            self.results.gaps.extend(gaps);
            hold::print_events(events);
            return;
        }
        for gap in &gaps {
            print_status(&format!("note: before the test: {gap}"));
        }
        self.results.gaps_before_test.extend(gaps);
    }

    /// Waits briefly for a signal, then checks the containers for changes.
    fn tick(&mut self) -> Result<(), Stop> {
        if let Some(signal) = self.signals.wait(TICK) {
            return Err(Stop::Signal(signal));
        }
        let events = self.target.watch()?;
        self.record_events(events);
        Ok(())
    }

    /// Runs a command to completion while watching the containers, calling `on_tick` periodically.
    /// Signals to this process are forwarded to the command.
    fn supervise(
        &mut self,
        command: &mut Command,
        mut on_tick: impl FnMut(&mut Self, &Child) -> anyhow::Result<()>,
    ) -> Result<ExitStatus, Stop> {
        let mut child = command.spawn()?;
        let mut stop = None;
        loop {
            // Check for signals first: a signal from the terminal also ends the command.
            let outcome = self.tick().and_then(|()| Ok(on_tick(self, &child)?));
            if let Err(reason) = outcome {
                match reason {
                    Stop::Signal(signal) => {
                        signal_child(&child, Signal::try_from(i32::from(signal))?);
                    }
                    Stop::Error(_) if stop.is_none() => signal_child(&child, Signal::SIGTERM),
                    Stop::Error(_) => {}
                }
                stop.get_or_insert(reason);
            }
            if let Some(status) = child.try_wait()? {
                return stop.map_or(Ok(status), Err);
            }
        }
    }

    fn start(&mut self) -> Result<(), Stop> {
        let args = ["up", "-d", "--build"];
        let args = &args[..if self.args.build { 3 } else { 2 }];
        let mut command = self.compose.command(args);
        let status = self.supervise(to_stderr(unblocked(&mut command))?, |_, _| Ok(()))?;
        if status.success() {
            return Ok(());
        }
        // Prefer the error of a failed service, which is more informative.
        self.readiness()?;
        let program = self.compose.program();
        Err(anyhow::anyhow!(
            "start the project: `{program} {}`: {status}",
            args.join(" ")
        )
        .into())
    }

    /// Returns the readiness of the services, or an error if one has failed.
    fn readiness(&self) -> anyhow::Result<Readiness> {
        match self.before.readiness()? {
            Readiness::Failed(why, log) => {
                for line in log {
                    print_status(&format!("  | {line}"));
                }
                bail!("{why}; the test was not run")
            }
            readiness => Ok(readiness),
        }
    }

    fn wait_until_ready(&mut self) -> Result<(), Stop> {
        let deadline = Instant::now() + self.args.wait_timeout;
        let mut last = String::new();
        loop {
            let why = match self.readiness()? {
                Readiness::Waiting(why) | Readiness::Failed(why, _) => why,
                Readiness::Ready(notes) => {
                    for note in notes {
                        print_status(&note);
                    }
                    return Ok(());
                }
            };
            if Instant::now() >= deadline {
                let waited = humantime::format_duration(self.args.wait_timeout);
                return Err(anyhow::anyhow!(
                    "{why} after {waited}, so the test was not run; --wait-timeout waits longer"
                )
                .into());
            }
            if why != last {
                print_status(&format!("waiting: {why}"));
                last = why;
            }
            let next = Instant::now() + HEALTH_INTERVAL;
            while Instant::now() < next {
                self.tick()?;
            }
        }
    }

    fn settle(&mut self) -> Result<(), Stop> {
        let events = self.target.watch_now()?;
        self.record_events(events);
        self.tick()
    }

    /// Measures the delays between the running containers, and fails unless they are within
    /// tolerance.
    fn prove(&mut self, delays: &Delays) -> Result<(), Stop> {
        let listener = Listener {
            steps: &|_, _| {},
            begins: &|_| {},
            is_interrupted: &|| false,
        };
        for _ in 0..ATTEMPTS {
            self.settle()?;
            let names = self.target.names();
            if names.len() < 2 {
                print_status(
                    "note: no two nodes run yet, so there is no path to measure before the test",
                );
                return Ok(());
            }
            let result = measure_in_force(
                &mut self.target,
                |applied: &DelayMatrix| self.args.probes.options(applied),
                self.args.tolerance.0,
                &listener,
            );
            self.settle()?;
            // Check the services before the result: one that failed or finished during the
            // measurement would explain an error.
            self.wait_until_ready()?;
            self.project.check(delays)?;
            if self.target.names() != names {
                continue;
            }
            let result = result?;
            let _ = measure::print(&result, &mut terminal::errors());
            self.results.measurement = Some(measure::json(&result));
            match result.comparison.verdict {
                Verdict::Pass => {
                    self.results.is_proved = true;
                    return Ok(());
                }
                Verdict::Fail => {
                    return Err(
                        anyhow::anyhow!("delays out of tolerance; the test was not run").into(),
                    );
                }
                Verdict::NotMeasured => {}
            }
        }
        Err(anyhow::anyhow!(
            "the delays could not be proved in {ATTEMPTS} measurements, so the test was not run"
        )
        .into())
    }

    fn test_command(&self) -> Command {
        let mut argv: Vec<OsString> = match &self.args.user {
            Some(user) => ["runuser", "--user", user, "--"].map(OsString::from).into(),
            None => Vec::new(),
        };
        argv.extend(self.args.command.iter().cloned());
        let mut command = tree::command(&argv);
        command
            .envs(self.compose.environment())
            .env(HOLDER_VARIABLE, &self.holder.token)
            .env(CI_PROJECT_VARIABLE, &self.compose.project);
        command
    }

    /// Runs the test, and returns its exit code.
    fn test(&mut self, delays: &Delays, timeline: Option<&Tables>) -> Result<u8, Stop> {
        let mut switches = timeline.into_iter().flat_map(Tables::switches).peekable();
        let mut switch_if_due = |job: &mut Self, elapsed: Duration| {
            let due = std::iter::from_fn(|| {
                switches.next_if(|switch| switch.at.as_duration() <= elapsed)
            });
            if let Some((switch, timeline)) = due.last().zip(timeline) {
                let next = step_delays(delays, timeline.table(switch.step)?);
                job.target.follow(&next)?;
                let events = job.target.watch()?;
                job.record_events(events);
                print_status(&format!(
                    "timeline: +{} step {} ({})",
                    write_moment(switch.at),
                    switch.step + 1,
                    next.place
                ));
            }
            anyhow::Ok(())
        };
        self.results.test = Some(TestRun::default());
        switch_if_due(self, Duration::ZERO)?;
        let started = Instant::now();
        let mut has_timed_out = false;
        let status = self.supervise(&mut self.test_command(), |job, child| {
            let elapsed = started.elapsed();
            if let Some(limit) = job
                .args
                .timeout
                .filter(|limit| elapsed >= *limit && !has_timed_out)
            {
                print_status(&format!(
                    "the test has run for {}: ending it",
                    humantime::format_duration(limit)
                ));
                has_timed_out = true;
                signal_child(child, Signal::SIGTERM);
            }
            switch_if_due(job, elapsed)
        })?;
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

    /// Returns the test's exit code, or an error if the test passed while delays were missing.
    fn judge(&self, code: u8) -> anyhow::Result<u8> {
        let problem = match self.results.gaps.as_slice() {
            [] if self.max_nodes >= 2 => return Ok(code),
            [] => "no two nodes ran at any time, so nothing was delayed; give the test's container the label \
                   `longhaul.region`, or this machine a region with --host-region"
                .to_owned(),
            [only] => format!("delays were missing during the test: {only}"),
            [first, rest @ ..] => {
                format!("delays were missing during the test: {first}; and {} more times", rest.len())
            }
        };
        ensure!(code != 0, "{problem}");
        print_status(&format!("note: {problem}"));
        Ok(code)
    }

    /// Clears the delays and, unless `--keep` is given, takes down what this job started.
    pub(super) fn clean_up(&mut self) -> anyhow::Result<()> {
        let released = self.target.release();
        for line in released.iter().flat_map(|report| &report.lines) {
            print_status(line);
        }
        if !self.args.keep {
            self.restore().context("take the project down")?;
        }
        ensure!(released?.is_success, "not all delays could be cleared");
        Ok(())
    }

    fn restore(&self) -> anyhow::Result<()> {
        if !self.before.is_empty() {
            return Ok(self.before.restore(self.args.volumes)?);
        }
        let down = self.down();
        // `down` skips one-off containers and other profiles, and then cannot remove the networks.
        if !self.before.has_containers_now()? {
            return down;
        }
        self.before.restore(self.args.volumes)?;
        self.down()
    }

    fn down(&self) -> anyhow::Result<()> {
        let args = ["down", "--volumes"];
        let mut command = self
            .compose
            .command(&args[..if self.args.volumes { 2 } else { 1 }]);
        let status = to_stderr(unblocked(&mut command))?.status()?;
        ensure!(
            status.success(),
            "`{} down`: {status}",
            self.compose.program()
        );
        Ok(())
    }
}

/// Returns the delays of one step of the timeline.
fn step_delays(
    first: &Delays,
    (place, table): (String, longhaul_network::intended::Intended),
) -> Delays {
    Delays {
        table,
        place,
        backends: first.backends.clone(),
    }
}
