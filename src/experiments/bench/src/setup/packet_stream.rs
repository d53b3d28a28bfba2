//! Sends a background stream of small packets from the first node of a lab to the second.

use std::time::Duration;

use anyhow::{Context, bail};

use super::BenchNodes;
use super::node_commands::{ChildProcess, output};
use crate::udp_traffic::{ReadyMessage, ReceiverReport, SenderReport};
use longhaul_core::units::Span;

/// The packet counts and rate of a finished stream.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct StreamResult {
    pub(crate) sent: f64,
    /// Packets per second that the sender reached.
    pub(crate) rate: f64,
    /// Packets lost in the network, excluding overflows of the receiver's socket buffer.
    pub(crate) lost: f64,
    pub(crate) report: ReceiverReport,
}

/// A running stream.
pub(crate) struct RunningStream {
    receiver: ChildProcess,
    sender: std::thread::JoinHandle<anyhow::Result<String>>,
}

impl RunningStream {
    /// Starts sending `rate` packets per second for `length`. Packets that arrive in less than
    /// `min_delay` count as early.
    pub(crate) fn start(
        lab: &dyn BenchNodes,
        rate: u32,
        length: Duration,
        min_delay: Span,
    ) -> anyhow::Result<Self> {
        let count = u128::from(rate) * length.as_millis() / 1_000;
        let timeout = length + Duration::from_secs(15);
        let mut receiver = lab.command(1, "/proc/self/exe");
        receiver
            .args(["bench", "traffic", "receive", "--least-ns"])
            .arg(min_delay.as_nanos().to_string());
        let receiver = ChildProcess::start(receiver, timeout)?;
        let ready: ReadyMessage = longhaul_core::json::from_str(&receiver.line(|_| true)?)
            .context("cannot start the packet receiver")?;
        let mut sender = lab.command(0, "/proc/self/exe");
        sender
            .args(["bench", "traffic", "send"])
            .arg(format!("{}:{}", lab.address(1), ready.port))
            .args([rate.to_string(), count.to_string()]);
        Ok(Self {
            receiver,
            sender: std::thread::spawn(move || output(sender, "", timeout)),
        })
    }

    pub(crate) fn is_sent(&self) -> bool {
        self.sender.is_finished()
    }

    /// Waits for the stream to end and returns its result.
    pub(crate) fn finish(mut self) -> anyhow::Result<StreamResult> {
        let Ok(report) = self.sender.join() else {
            bail!("the packet sender thread panicked")
        };
        let report: SenderReport =
            longhaul_core::json::from_str(&report?).context("cannot parse the sender's report")?;
        self.receiver.close_input();
        let receiver_report: ReceiverReport =
            longhaul_core::json::from_str(&self.receiver.line(|_| true)?)
                .context("cannot parse the receiver's report")?;
        let arrived = receiver_report.packets + receiver_report.no_room;
        Ok(StreamResult {
            sent: f64::from(report.packets),
            rate: f64::from(report.packets) * 1e9 / report.nanos.max(1) as f64,
            lost: f64::from(report.packets.saturating_sub(arrived)),
            report: receiver_report,
        })
    }
}
