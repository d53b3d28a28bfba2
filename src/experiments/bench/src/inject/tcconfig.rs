//! Finds tcconfig's `tcset` and measures how long it takes to apply delays to a list of
//! destinations.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde_json::{Map, json};

use super::destinations::DelayedDestination;
use super::tc_batch::INTERFACE;
use super::tc_runner;
use crate::setup::BenchLab;
use crate::setup::node_commands::find_program;
use crate::stopwatch::StopwatchReport;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Tcset {
    program: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TcsetMode {
    Set,
    /// Only print the tc commands. This is faster, and the only option without netem.
    Print,
}

/// The measured or extrapolated time that `tcset` needs for all destinations.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TcsetTiming {
    pub(super) whole: Duration,
    /// Description of how the time was measured or extrapolated.
    pub(super) how: String,
}

impl Tcset {
    /// Finds `tcset` at `named`, which may be the file or its folder. Without `named`, searches
    /// `PATH`.
    pub(super) fn find(named: Option<&Path>) -> anyhow::Result<Option<Self>> {
        let Some(named) = named else {
            return Ok(find_program("tcset").map(|program| Self { program }));
        };
        let file = if named.is_dir() {
            named.join("tcset")
        } else {
            named.to_owned()
        };
        if !file.is_file() {
            bail!("--tcconfig {}: tcset not found", named.display());
        }
        // Do not canonicalise: a Python virtual environment is detected from the invoked path.
        let program = std::path::absolute(file)?;
        Ok(Some(Self { program }))
    }

    /// Runs `tcset` once without changing anything, so that no measurement is slowed by a cold page
    /// cache.
    pub(super) fn warm_up(&self, lab: &BenchLab) -> anyhow::Result<()> {
        let program = self.program.to_string_lossy();
        let args = ["--", &program, INTERFACE, "--tc-command", "--delay", "1ms"];
        tc_runner::stopwatch(lab, &args, "", Duration::from_secs(300))?;
        Ok(())
    }

    /// Times one `tcset` call per destination. No call starts after `limit` has elapsed.
    pub(super) fn each(
        &self,
        lab: &BenchLab,
        row: &[DelayedDestination],
        mode: TcsetMode,
        limit: Duration,
    ) -> anyhow::Result<TcsetTiming> {
        let seconds = limit.as_secs().to_string();
        let program = self.program.to_string_lossy();
        let args = ["--each", "--limit", &seconds, "--", &program];
        let timeout = 2 * limit + Duration::from_secs(60);
        let report = tc_runner::stopwatch(lab, &args, &calls(row, mode), timeout)?;
        if mode == TcsetMode::Set {
            let checked = tc_runner::expect_netems(lab, report.calls);
            tc_runner::remove_root(lab)?;
            checked?;
        }
        estimate(report, row.len(), mode)
    }

    /// Times importing all destinations from a settings file.
    pub(super) fn import(
        &self,
        lab: &BenchLab,
        row: &[DelayedDestination],
        limit: Duration,
    ) -> anyhow::Result<TcsetTiming> {
        let file = tempfile::NamedTempFile::with_suffix(".json")?.into_temp_path();
        std::fs::write(&file, settings(row))
            .with_context(|| format!("cannot write {}", file.display()))?;
        // `tcset` invokes itself through `PATH` for every entry.
        let folder = self.program.parent().unwrap_or(Path::new("/"));
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("PATH={}:{path}", folder.display());
        let name = file.to_string_lossy();
        let args = ["--", "env", &path, "tcset", "--import-setting", &name];
        let imported = tc_runner::stopwatch(lab, &args, "", limit);
        let checked = tc_runner::expect_netems(lab, row.len());
        // A failed call may have left a partial layout, or nothing to remove.
        let removed = tc_runner::remove_root(lab);
        let report = imported?;
        checked?;
        removed?;
        Ok(TcsetTiming {
            whole: Duration::from_nanos(report.nanos),
            how: "tcset --import-setting".to_owned(),
        })
    }
}

/// Returns the `tcset` arguments for each destination, one call per line.
fn calls(row: &[DelayedDestination], mode: TcsetMode) -> String {
    let mut lines = String::new();
    for (index, destination) in row.iter().enumerate() {
        let print = if mode == TcsetMode::Print {
            " --tc-command"
        } else {
            ""
        };
        let add = if index == 0 { "" } else { " --add" };
        let delay = delay(destination);
        let _ = writeln!(
            lines,
            "{INTERFACE}{print}{add} --delay {delay} --network {}/32",
            destination.address
        );
    }
    lines
}

/// Formats the destinations and their delays as a tcconfig settings file.
fn settings(row: &[DelayedDestination]) -> String {
    let mut rules = Map::new();
    for destination in row {
        let network = format!("dst_network={}/32, protocol=ip", destination.address);
        rules.insert(network, json!({ "delay": delay(destination) }));
    }
    json!({ INTERFACE: { "outgoing": rules, "incoming": {} } }).to_string()
}

fn delay(destination: &DelayedDestination) -> String {
    format!("{}us", destination.delay.as_nanos() / 1_000)
}

/// Extrapolates the time for all destinations from the average duration of the calls made so far.
fn estimate(
    report: StopwatchReport,
    destinations: usize,
    mode: TcsetMode,
) -> anyhow::Result<TcsetTiming> {
    ensure!(report.calls > 0, "tcset was never called");
    let measured = Duration::from_nanos(report.nanos);
    let mut how = match mode {
        TcsetMode::Set => "tcset, one call each".to_owned(),
        TcsetMode::Print => "tcset --tc-command, which only prints, one call each".to_owned(),
    };
    if report.calls < destinations {
        let _ = write!(
            how,
            " (extrapolated from {} calls in {:.0} s)",
            report.calls,
            measured.as_secs_f64()
        );
    }
    let whole = measured.mul_f64(destinations as f64 / report.calls as f64);
    Ok(TcsetTiming { whole, how })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;

    #[test]
    fn formats_calls_and_settings_file() {
        let row = [(2, 10_000), (3, 10_050)].map(|(host, micros)| DelayedDestination {
            address: [10, 77, 0, host].into(),
            delay: Delay::from_micros(micros),
        });
        let expected = "eth0 --delay 10000us --network 10.77.0.2/32\neth0 --add --delay 10050us --network 10.77.0.3/32\n";
        assert_eq!(calls(&row, TcsetMode::Set), expected);
        assert!(calls(&row, TcsetMode::Print).starts_with("eth0 --tc-command --delay"));
        let file: serde_json::Value = longhaul_core::json::from_str(&settings(&row)).unwrap();
        let rules = &file["eth0"]["outgoing"];
        let rule = &rules["dst_network=10.77.0.3/32, protocol=ip"];
        assert_eq!(rule["delay"], "10050us");
    }

    fn estimate_set(
        calls: usize,
        seconds: u64,
        destinations: usize,
    ) -> anyhow::Result<TcsetTiming> {
        let nanos = seconds * 1_000_000_000;
        estimate(
            StopwatchReport { calls, nanos },
            destinations,
            TcsetMode::Set,
        )
    }

    #[test]
    fn unmeasured_calls_are_extrapolated() {
        let how = "tcset, one call each";
        let all = estimate_set(100, 40, 100).unwrap();
        assert_eq!((all.whole.as_secs(), all.how.as_str()), (40, how));
        let part = estimate_set(250, 100, 1_000).unwrap();
        assert_eq!(part.whole.as_secs(), 400);
        assert_eq!(
            part.how,
            format!("{how} (extrapolated from 250 calls in 100 s)")
        );
        assert!(estimate_set(0, 0, 10).is_err());
    }

    #[test]
    fn find_accepts_file_or_folder() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("tcset");
        let error = Tcset::find(Some(folder.path())).unwrap_err().to_string();
        let shown = folder.path().display();
        assert_eq!(error, format!("--tcconfig {shown}: tcset not found"));
        std::fs::write(&program, "").unwrap();
        for named in [folder.path(), &program] {
            let found = Tcset::find(Some(named)).unwrap().unwrap();
            assert_eq!(found.program, program);
        }
    }
}
