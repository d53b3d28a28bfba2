//! The option `--for` of `set` and `partition`, and the background process that ends their changes.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::{ChildStdin, ExitCode, Stdio};
use std::thread;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use clap::Args;

use super::hold::parse_stay;
use super::testbed_selection::TestbedSelectionArgs;
use longhaul_core::child::{Child, Start};
use longhaul_core::log::OrLog;
use longhaul_network::intended::{Expiry, Regions, RuleChange, Rules};
use longhaul_testbed::lab::{LAB_VARIABLE, Lab, own_program};
use longhaul_testbed::port::{ChangeRequest, ConnectedTestbed, RuleEditOutcome, STANDALONE_LEASE};

/// Longest sleep of the timer. The clock of a sleep stands still while the machine is suspended.
const MAX_SLEEP: Duration = Duration::from_secs(10);

/// Pause between attempts to end a change, and their number. Hosts may be unreachable, and a
/// testbed may be locked.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const ATTEMPTS: usize = 12;

/// Lateness at which `status` reports that a change has not ended.
const OVERDUE: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(super) struct ChangeDurationArgs {
    /// Undo the change after this time, such as 10s or 2h; the command returns at once
    #[arg(id = "stay", long = "for", value_name = "DURATION", value_parser = parse_stay)]
    stay: Option<Duration>,
    /// Makes this process the timer of a change that ends at this time.
    #[arg(long, hide = true)]
    expire_at: Option<u64>,
}

/// The end of a change. Its timer waits at least until this is dropped.
pub(super) struct ChangeEnd {
    until: Option<Expiry>,
    /// True if the nodes have no applied network, and clear themselves.
    is_standalone: bool,
    _timer: Option<ChildStdin>,
}

impl ChangeDurationArgs {
    /// Makes the changes, and arranges for their end. With the name of a `command`, hosts need no
    /// applied network.
    pub(super) fn change(
        &self,
        selection: &TestbedSelectionArgs,
        testbed: &mut ConnectedTestbed,
        changes: Vec<RuleChange>,
        regions: &Regions,
        command: Option<&str>,
    ) -> anyhow::Result<(RuleEditOutcome, ChangeEnd)> {
        let limit = self
            .stay
            .map(|stay| (stay, Expiry::at(SystemTime::now() + stay)));
        let until = limit.map(|(_, until)| until);
        // The timer starts first, so that no change is left without one.
        let timer = until.map(|until| start_timer(testbed, until)).transpose();
        let mut timer = timer.context("cannot start the process that ends the change")?;
        let result = testbed.change_all(ChangeRequest {
            changes,
            regions,
            limit,
            standalone_command: command.filter(|_| !selection.kube().is_given()),
        });
        if let (Err(_), Some(timer)) = (&result, &mut timer) {
            // It may have ended with its lab.
            timer.stop();
        }
        let (outcome, is_standalone) = result?;
        Ok((
            outcome,
            ChangeEnd {
                until,
                is_standalone,
                _timer: timer.and_then(|timer| timer.stdin),
            },
        ))
    }

    /// Ends a change at its time, if this process is its timer.
    pub(super) fn run_if_timer(
        &self,
        selection: &TestbedSelectionArgs,
    ) -> Option<anyhow::Result<ExitCode>> {
        let until = Expiry(self.expire_at?);
        // Leave the terminal's session, whose signals are meant for other commands.
        nix::unistd::setsid().or_log("cannot leave the terminal's session");
        if let Some(mut lab) = std::env::var(LAB_VARIABLE)
            .ok()
            .and_then(|name| Lab::connect(&name).ok())
        {
            thread::spawn(move || {
                lab.wait_for_end();
                std::process::exit(0);
            });
        }
        // The command may still be proving the change.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        while let Ok(left) = until.time().duration_since(SystemTime::now()) {
            thread::sleep(left.min(MAX_SLEEP));
        }
        let mut result = expire(selection, until);
        for _ in 1..ATTEMPTS {
            if result.is_err() {
                thread::sleep(RETRY_PAUSE);
                result = expire(selection, until);
            }
        }
        Some(result.map(|()| ExitCode::SUCCESS))
    }
}

/// Runs this command line again as a timer.
fn start_timer(testbed: &ConnectedTestbed, until: Expiry) -> io::Result<Child> {
    let mut arguments: Vec<OsString> = super::arguments_from_command().collect();
    arguments.insert(1, format!("--expire-at={}", until.0).into());
    let mut command = own_program();
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    if testbed.identity.kind == "lab" {
        command.env(LAB_VARIABLE, &testbed.identity.name);
    } else {
        command.env_remove(LAB_VARIABLE);
    }
    command.start()
}

fn expire(selection: &TestbedSelectionArgs, until: Expiry) -> anyhow::Result<()> {
    let mut testbed = selection.connect_to_change()?;
    let rules = testbed.rules()?;
    if rules.next_expiry().is_some_and(|next| next <= until) {
        let outcome = testbed.change(&RuleChange::Expire(until), &testbed.regions())?;
        anyhow::ensure!(outcome.rules.next_expiry().is_none_or(|next| next > until));
    }
    Ok(())
}

impl ChangeEnd {
    /// Returns the time at which the change ends by itself.
    pub(super) fn time(&self) -> Option<String> {
        let lease = self
            .is_standalone
            .then(|| Expiry::at(SystemTime::now() + STANDALONE_LEASE));
        self.until.or(lease).map(|until| until.to_string())
    }

    pub(super) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        match (self.time(), self.until) {
            (Some(time), Some(_)) => writeln!(out, "this ends at {time}"),
            (Some(time), None) => writeln!(
                out,
                "no network is applied, so the nodes clear themselves in an hour ({time}) unless \
                 another change follows; --for sets the time"
            ),
            (None, _) => Ok(()),
        }
    }
}

/// Returns a line for `status` if a timer has failed to end its change.
pub(super) fn overdue_line(rules: &Rules) -> Option<String> {
    let until = rules
        .next_expiry()
        .filter(|until| until.time() + OVERDUE < SystemTime::now())?;
    Some(format!(
        "FAIL: a change should have ended at {until}, but its timer has not ended it; use \
         `longhaul heal` or `longhaul set --clear`"
    ))
}
