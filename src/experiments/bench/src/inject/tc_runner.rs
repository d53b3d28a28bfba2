//! Runs and times tc in the first node of a lab, and removes what it created.

use std::time::Duration;

use anyhow::{Context, ensure};

use super::tc_batch::{DEVICE, INTERFACE};
use crate::setup::node_commands::{find_program, output};
use crate::setup::{BenchContext, BenchLab, BenchNodes};
use crate::stopwatch::StopwatchReport;
use longhaul_shaping::Backend;

/// Timeout for one `tc -batch` run.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the reason why tc cannot be used, if any.
pub(super) fn missing() -> Option<&'static str> {
    let is_missing = find_program("tc").and(find_program("ip")).is_none();
    is_missing.then_some("tc is not installed (Debian: iproute2)")
}

/// Returns the reason why tc cannot add delays, if any.
pub(super) fn cannot_delay(context: &BenchContext<'_>) -> Option<&'static str> {
    let no_netem = "tc needs netem to delay packets, and this kernel does not have it";
    missing().or((!context.has_netem()).then_some(no_netem))
}

/// Runs `tc -batch` with `commands` and returns its duration in milliseconds.
pub(super) fn batch(lab: &BenchLab, commands: &str) -> anyhow::Result<f64> {
    let report = stopwatch(lab, &["--", "tc", "-batch", "-"], commands, TIMEOUT);
    Ok(report.context("`tc -batch` failed")?.nanos as f64 / 1e6)
}

/// Runs `longhaul bench stopwatch` in the first node, with `input` on standard input.
pub(super) fn stopwatch(
    lab: &BenchLab,
    arguments: &[&str],
    input: &str,
    limit: Duration,
) -> anyhow::Result<StopwatchReport> {
    let mut command = lab.command(0, "/proc/self/exe");
    command.args(["bench", "stopwatch"]).args(arguments);
    longhaul_core::json::from_str(&output(command, input, limit)?)
        .context("cannot parse the output of `bench stopwatch`")
}

/// Creates the device that longhaul's layout redirects delayed traffic to.
pub(super) fn make_device(lab: &BenchLab, backend: Backend) -> anyhow::Result<()> {
    let commands = match backend {
        Backend::Netem => format!("ip link add {DEVICE} type ifb && ip link set {DEVICE} up"),
        Backend::Userspace => format!(
            "ip link add {DEVICE} type veth peer name lh1 && ip link set {DEVICE} up && ip link set lh1 up"
        ),
    };
    shell(lab, &commands).context("cannot create the redirect device for tc")?;
    Ok(())
}

/// Removes the objects created by [`make_device`] and by the tc commands that imitate longhaul's
/// setup.
pub(super) fn remove_redirect(lab: &BenchLab) -> anyhow::Result<()> {
    let commands = format!("tc qdisc del dev {INTERFACE} clsact; ip link del {DEVICE}");
    shell(lab, &commands).context("cannot remove the redirect device and filters that tc used")?;
    Ok(())
}

/// Restores the interface's default root qdisc.
pub(super) fn remove_root(lab: &BenchLab) -> anyhow::Result<()> {
    shell(lab, &format!("tc qdisc del dev {INTERFACE} root"))
        .context("cannot remove the root qdisc that tc created")?;
    Ok(())
}

/// Checks that the interface has `count` netem qdiscs. A tool that failed silently would look fast.
pub(super) fn expect_netems(lab: &BenchLab, count: usize) -> anyhow::Result<()> {
    let shown = shell(lab, &format!("tc qdisc show dev {INTERFACE}"))?;
    let found = shown
        .lines()
        .filter(|line| line.starts_with("qdisc netem"))
        .count();
    ensure!(
        found == count,
        "expected {count} netem qdiscs, but found {found}"
    );
    Ok(())
}

fn shell(lab: &BenchLab, commands: &str) -> anyhow::Result<String> {
    let mut command = lab.command(0, "sh");
    command.args(["-c", commands]);
    output(command, "", TIMEOUT)
}
