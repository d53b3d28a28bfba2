//! Errors in loading a timeline and in binding it to nodes.

use std::path::PathBuf;

use super::ReaderError;
use longhaul_core::file_kind::FileKind;
use longhaul_core::text_decoding::TextDecodeError;
use longhaul_core::topology::NodeName;
use longhaul_formats::ReadError;
use longhaul_network::intended::ImpairmentFileErrorKind;
use longhaul_network::timeline::{
    MAX_SWITCHES, MAX_TRACE_RATIO, ScheduleError, StepIntervalError, TimelineError, TraceError,
    TraceViewError,
};
use longhaul_testbed::TestbedError;

/// An error in loading a timeline. A field called `name` holds the name of the file.
#[derive(Debug, thiserror::Error)]
pub enum TimelineLoadError {
    #[error("--every")]
    Interval(#[from] StepIntervalError),
    #[error(
        "several files need --every, which sets how long each matrix lasts, such as --every 10m"
    )]
    MissingInterval,
    #[error("--base, --path, --link and a time window only apply to a CSV trace; remove them")]
    UnusedTraceOptions,
    #[error(
        "{name} is a containerlab topology, which has no schedule; apply it with \
         `longhaul lab up {name}`, or replay several in turn with --every"
    )]
    Containerlab { name: String },
    #[error(
        "{name} is an impairment file, which has no times; pass it to `longhaul apply`, \
         or replay several in turn with --every"
    )]
    ImpairmentFile { name: String },
    #[error("{name} is {}", FileKind::Plan.description())]
    Plan { name: String },
    #[error("{name} is a topology: {why}")]
    TableOptionForTopology { name: String, why: &'static str },
    #[error("{name} is a trace: {why}")]
    TableOptionForTrace { name: String, why: &'static str },
    #[error("{0}; or give the path with `--path FROM,TO`, or the link with `--link NAME`")]
    MissingNames(TraceError),
    #[error(
        "{0}. Select a part with both --since and --until, as in `--since 2026-11-17 --until 1h`"
    )]
    TooLong(TraceError),
    #[error(
        "{name} is a Mahimahi trace, which is always played in full; remove --since and --until"
    )]
    WindowForDeliveries { name: String },
    #[error(
        "{name} is a Mahimahi packet-delivery trace, which gives the bandwidth of one \
         path; replay it on top of a delay matrix: `longhaul replay net.csv \
         --rate-trace FROM,TO={name}`"
    )]
    DeliveryTrace { name: String },
    #[error(
        "the file is not a trace; to replay matrices, set how long each lasts, such as --every 10m"
    )]
    NotATrace(#[source] TraceError),
    /// The base of a trace cannot be read. `origin` is the option or line that names it.
    #[error("{origin}")]
    Base { origin: String, source: ReaderError },
    #[error("{name}: {step}")]
    TopologyStep {
        name: String,
        step: String,
        source: Box<ImpairmentFileErrorKind>,
    },
    #[error(
        "the timeline changes the network {0} times, but the limit is {MAX_SWITCHES}; \
         split the trace, or merge changes that are close in time, or select a part with --since and --until"
    )]
    TooManySwitches(usize),
    #[error("--rate-trace: there is no node `{node}` in {}; {hint}", .file.display())]
    UnknownNode {
        node: NodeName,
        file: PathBuf,
        hint: String,
    },
    #[error("--rate-trace: FROM and TO are both `{0}`; name two different nodes")]
    SameEnds(NodeName),
    #[error("--rate-trace: {0} has two traces; keep one")]
    DuplicateTarget(String),
    #[error(
        "--rate-trace: the longest trace is more than {MAX_TRACE_RATIO} times as long as the \
         shortest, which would have to be repeated too often; use traces of similar length"
    )]
    UnequalLengths,
    #[error("{name} is a Mahimahi trace, which names no nodes; remove --path")]
    PathForDeliveries { name: String },
    #[error("{name} is not a trace; expected a column `time`, as in `time,rtt`")]
    MissingTime { name: String },
    #[error("{name}")]
    Ends {
        name: String,
        source: TraceViewError,
    },
    // These two have no source, as the message of a `TextDecodeError` already includes its cause.
    #[error("{}: {problem}", .file.display())]
    RateFile {
        file: PathBuf,
        problem: TextDecodeError,
    },
    #[error("{0}")]
    Decode(TextDecodeError),
    #[error(transparent)]
    Reader(#[from] ReaderError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Schedule(#[from] ScheduleError),
    #[error(transparent)]
    Trace(#[from] TraceError),
    #[error(transparent)]
    Timeline(#[from] TimelineError),
    #[error(transparent)]
    Testbed(#[from] TestbedError),
}
