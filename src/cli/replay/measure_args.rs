//! The options of `longhaul replay --measure`.

use std::path::PathBuf;

use clap::Args;

use crate::cli::shared_args::ToleranceArg;
use longhaul_core::program::time;
use longhaul_core::units::Span;

/// Options for measuring during a replay.
#[derive(Debug, Clone, Args)]
pub(super) struct MeasureArgs {
    /// Probe all paths continuously, and verify the delays of each step
    #[arg(long, conflicts_with_all = ["dry_run", "detach", "json"])]
    pub(super) measure: bool,
    /// Time between consecutive probes on each path [default: 20ms, longer if a node cannot keep
    /// up]
    #[arg(long, value_name = "DURATION", requires = "measure", value_parser = time(Span::from_micros(100), Span::from_secs(3_600)))]
    pub(super) interval: Option<Span>,
    /// Allowed error of a path's median delay, such as 5% or 1ms; if both are given, the larger
    /// applies
    #[arg(long, value_name = "TOLERANCE", default_value = "5%,1ms")]
    pub(super) tolerance: ToleranceArg,
    /// Output directory for the samples, plots and results of --measure [default:
    /// runs/NAME-TIME]
    #[arg(long = "output", short, value_name = "DIR", requires = "measure")]
    pub(super) out: Option<PathBuf>,
    /// Probe over IPv6 instead of IPv4
    #[arg(long, requires = "measure")]
    pub(super) ipv6: bool,
}
