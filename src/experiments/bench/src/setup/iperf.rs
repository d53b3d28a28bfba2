//! Measures TCP throughput with iperf3 inside nodes.

use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, bail};
use serde_json::Value;

use super::node_commands::{ChildProcess, find_program, output};
use super::{BenchLab, BenchNodes};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rate;

/// TCP buffer limits for a node, enough for 10 Gbit/s at an RTT of 50 ms.
const BUFFERS: &str = "4096 131072 67108864";

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct TransferResult {
    pub(crate) gigabits: f64,
    pub(crate) retransmits: f64,
}

/// Returns the reason why iperf3 cannot be used, if any.
pub(crate) fn missing() -> Option<&'static str> {
    let is_missing = find_program("iperf3").is_none();
    is_missing.then_some("iperf3 is not installed (Debian: iperf3)")
}

/// Raises the TCP buffer limits in every node, so that the window does not limit throughput on a
/// high-latency path.
pub(crate) fn raise_buffers(lab: &BenchLab) -> anyhow::Result<()> {
    raise_node_buffers(lab, lab.matrix.len())
}

/// Like [`raise_buffers`], for the first `nodes` nodes of any network.
pub(crate) fn raise_node_buffers(network: &dyn BenchNodes, nodes: usize) -> anyhow::Result<()> {
    let files = "/proc/sys/net/ipv4/tcp_rmem /proc/sys/net/ipv4/tcp_wmem";
    let script = format!("for file in {files}; do echo '{BUFFERS}' > $file || exit 1; done");
    for node in 0..nodes {
        let mut command = network.command(node, "sh");
        command.args(["-c", &script]);
        output(command, "", Duration::from_secs(10))
            .context("cannot raise the TCP buffer limits")?;
    }
    Ok(())
}

/// Measures one TCP stream for `length`, after a warm-up of `settle`. Both must be whole seconds.
pub(crate) fn transfer(
    lab: &dyn BenchNodes,
    from: NodeIndex,
    to: NodeIndex,
    length: Duration,
    settle: Duration,
) -> anyhow::Result<TransferResult> {
    RunningTransfer::start(lab, (from, to), length, settle, None)?.finish()
}

/// A running iperf3 stream.
pub(crate) struct RunningTransfer {
    server: ChildProcess,
    client: JoinHandle<anyhow::Result<String>>,
}

impl RunningTransfer {
    /// Starts a stream like [`transfer`] without waiting, limited to `max_rate` if given.
    pub(crate) fn start(
        lab: &dyn BenchNodes,
        (from, to): (NodeIndex, NodeIndex),
        length: Duration,
        settle: Duration,
        max_rate: Option<Rate>,
    ) -> anyhow::Result<Self> {
        let limit = length + settle + Duration::from_secs(15);
        let mut server = lab.command(to, "iperf3");
        server.args(["-s", "-1", "--forceflush"]);
        let server = ChildProcess::start(server, limit)?;
        server
            .line(|line| line.contains("listening"))
            .context("cannot start the iperf3 server")?;
        let mut client = lab.command(from, "iperf3");
        client
            .args(["-J", "--connect-timeout", "5000"])
            .args(["-c", &lab.address(to).to_string()])
            .args(["-t", &length.as_secs().to_string()])
            .args(["-O", &settle.as_secs().to_string()]);
        if let Some(max_rate) = max_rate {
            client.args(["-b", &max_rate.bits_per_second().to_string()]);
        }
        Ok(Self {
            server,
            client: std::thread::spawn(move || output(client, "", limit)),
        })
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.client.is_finished()
    }

    /// Stops the stream early.
    pub(crate) fn end(self) {
        drop(self.server);
        // Without its server the client fails, which is expected.
        let _ = self.client.join();
    }

    pub(crate) fn finish(self) -> anyhow::Result<TransferResult> {
        let Ok(report) = self.client.join() else {
            bail!("the iperf3 client thread panicked")
        };
        parse_report(&report?)
    }
}

/// Parses the JSON report of the iperf3 client.
fn parse_report(report: &str) -> anyhow::Result<TransferResult> {
    let report: Value =
        longhaul_core::json::from_str(report).context("cannot parse iperf3's report")?;
    if let Some(error) = report["error"].as_str() {
        bail!("iperf3: {error}")
    }
    let end = &report["end"];
    let rate = end["sum_received"]["bits_per_second"].as_f64();
    Ok(TransferResult {
        gigabits: rate.context("iperf3's report has no total throughput")? / 1e9,
        retransmits: end["sum_sent"]["retransmits"].as_f64().unwrap_or(0.0),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn parses_reports_and_errors() {
        let report = r#"{"start":{},"end":{"sum_sent":{"bits_per_second":9.5e9,"retransmits":7},
            "sum_received":{"bits_per_second":9.25e9}}}"#;
        let expected = TransferResult {
            gigabits: 9.25,
            retransmits: 7.0,
        };
        assert_eq!(parse_report(report).unwrap(), expected);
        for (report, error) in [
            (
                r#"{"end":{},"error":"unable to connect"}"#,
                "iperf3: unable to connect",
            ),
            (r#"{"end":{}}"#, "iperf3's report has no total throughput"),
            ("no", "cannot parse iperf3's report"),
        ] {
            assert_eq!(parse_report(report).unwrap_err().to_string(), error);
        }
    }
}
