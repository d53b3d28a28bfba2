//! The state in which a replay leaves its nodes.

use std::io::Write;
use std::process::ExitCode;

use super::ReplaySession;
use crate::cli::exit_codes::exit_code;
use crate::cli::hold;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_measure::Verdict;
use longhaul_replay::ReplayEndReason;
use longhaul_testbed::port::ConnectedTestbed;

impl ReplaySession<'_> {
    /// Clears or keeps the delays after the replay, and returns the exit code. On remote hosts, the
    /// delays last only while this process runs, and they are cleared if the replay was measured.
    pub(super) fn end(
        &self,
        testbed: &mut ConnectedTestbed,
        end_reason: &ReplayEndReason,
        verdict: Verdict,
        signals: &SignalQueue,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let measured = self.args.measure.measure;
        let keeps_delays = testbed.testbed().keeps_delays();
        let mut succeeded = true;
        match end_reason {
            ReplayEndReason::Stopped => return stopped_externally(),
            ReplayEndReason::Signal(_) if self.args.lab => {
                output::print(out, [Message::result("stopped; removing the lab")])?;
            }
            ReplayEndReason::Signal(_) if keeps_delays && !measured => {
                output::print(
                    out,
                    [Message::result(
                        "stopped; the current delays remain until `longhaul apply` or `clear`",
                    )],
                )?;
            }
            ReplayEndReason::Signal(_) => {
                let which = if hold::clear(testbed, out)? {
                    ""
                } else {
                    " that could be reached"
                };
                output::print(
                    out,
                    [Message::result(format!(
                        "stopped; removed the delays from every node{which}"
                    ))],
                )?;
            }
            ReplayEndReason::Unmeasurable => succeeded &= hold::clear(testbed, out)?,
            ReplayEndReason::Over if keeps_delays => {}
            ReplayEndReason::Over if measured => succeeded &= hold::clear(testbed, out)?,
            ReplayEndReason::Over => {
                let held = hold::hold(testbed, signals, out)?;
                succeeded &= held.is_uninterrupted && held.is_cleared;
            }
        }
        Ok(match end_reason {
            ReplayEndReason::Signal(number) => ExitCode::from(128u8.wrapping_add(*number)),
            _ if succeeded => exit_code(verdict),
            _ => ExitCode::from(1),
        })
    }
}

pub(super) fn stopped_externally() -> anyhow::Result<ExitCode> {
    anyhow::bail!("the replay was stopped by another command, such as `longhaul clear`")
}
