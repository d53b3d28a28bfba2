//! `longhaul lab capture`: writes the packets of a node to a pcap file.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;

use super::hold::parse_stay;
use super::shell_completion;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::remedy;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_netns::capture::{Capture, FILE_HEADER};

/// Interval between checks for the end of the capture.
const TICK: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(super) struct CaptureArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs())]
    name: Option<String>,
    /// Node whose packets to capture
    #[arg(add = shell_completion::nodes())]
    node: String,
    /// File to write, in the pcap format; - writes to standard output
    #[arg(long, short, value_name = "FILE")]
    output: PathBuf,
    /// Stop after this many packets [default: at Ctrl-C, or when the lab stops]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Stop after this time, such as 10s
    #[arg(id = "stay", long = "for", value_name = "DURATION", value_parser = parse_stay)]
    stay: Option<Duration>,
}

impl CaptureArgs {
    fn open(&self) -> anyhow::Result<Box<dyn Write>> {
        if storage::is_output(&self.output) {
            ensure!(
                !io::stdout().is_terminal(),
                "a capture cannot be shown on a terminal; name a file, or add `| wireshark -k -i -`"
            );
            return Ok(Box::new(io::stdout()));
        }
        let shown = shown_path(&self.output);
        let file = File::create(&self.output)
            .map_err(remedy::writing)
            .with_context(|| format!("cannot write {shown}"))?;
        Ok(Box::new(file))
    }
}

pub(super) fn run(args: &CaptureArgs) -> anyhow::Result<ExitCode> {
    let mut lab = longhaul_netns::find_running(args.name.as_deref())?;
    let mut capture = Capture::start(&mut lab, &args.node)?;
    let mut out = args.open()?;
    let signals = SignalQueue::take()?;
    let lab_end = thread::spawn(move || lab.wait_for_end());
    let deadline = args.stay.map(|stay| Instant::now() + stay);
    let limit = args.count.unwrap_or(u64::MAX);
    let mut count = 0;
    let mut copy = || -> io::Result<u64> {
        out.write_all(FILE_HEADER).and_then(|()| out.flush())?;
        output::eprint([Message::result(format!(
            "capturing on {}; press Ctrl-C to stop",
            args.node
        ))]);
        while count < limit
            && !lab_end.is_finished()
            && deadline.is_none_or(|deadline| Instant::now() < deadline)
            && signals.wait(Duration::ZERO).is_none()
        {
            count += capture.copy_to(&mut out, limit - count, TICK)?;
        }
        count += capture.finish(&mut out, limit - count)?;
        capture.missed()
    };
    let missed = match copy() {
        // The reader has seen enough.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ExitCode::SUCCESS),
        result => result.context("the capture failed")?,
    };
    output::eprint([Message::result(format!("captured packets: {count}"))]);
    if missed > 0 {
        output::eprint([Message::failure(format!(
            "FAIL: {missed} more are missing, as they came faster than they could be written"
        ))]);
    }
    Ok(ExitCode::from(u8::from(missed > 0)))
}
