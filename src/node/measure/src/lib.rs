//! Delay measurement: probe schedule, kernel-timestamped probes, and comparison with the intended
//! network.
//!
//! Each node's [`IcmpProber`] follows the same [`ProbePlan`] and returns a [`ProbeReport`].
//! [`collect()`] joins the reports, and [`compare()`] gives each path a [`Verdict`].
//!
//! ```
//! use longhaul_core::units::Span;
//! use longhaul_measure::{ProbePattern, ProbePlan};
//!
//! let plan = ProbePlan {
//!     nodes: 4,
//!     probes: 10,
//!     warm_up: 0,
//!     interval: Span::from_millis(5),
//!     pattern: ProbePattern::Rounds,
//! };
//! // A node probes its three peers one after the other.
//! assert_eq!(plan.slots_of(0).count(), 30);
//! assert_eq!(plan.duration(), Span::from_millis(150));
//! ```

mod chernoff_bounds;
pub mod clock_offset;
mod collect;
mod compare;
mod delay_check;
#[cfg(test)]
mod fake_prober;
#[cfg(test)]
mod fixtures;
pub mod fuzzing;
mod host_load;
mod icmp_echo;
mod icmp_prober;
mod icmp_socket;
mod impairment_check;
mod incomplete_comparison;
mod large;
mod median_interval;
mod missing_nodes;
mod probe;
mod probe_burst;
mod probe_log;
mod probe_schedule;
mod probed_path;
mod reordering;
mod results;
mod stop_signal;
pub mod targets;
mod thread_priority;

pub use clock_offset::{ComparisonBasis, NodeClocks};
pub use collect::{CollectedSamples, collect, collect_by};
pub use compare::{BaselineMatrix, compare, compare_by, compare_expected, subtract_base};
pub use delay_check::{PathExpectation, probe_length};
pub use icmp_echo::FRAME;
pub use icmp_echo::MAGIC;
pub use icmp_prober::IcmpProber;
pub use impairment_check::{
    ImpairmentCheck, MeasuredFraction, MeasuredJitter, PathImpairmentCheck, RangeVerdict,
    UndersampledImpairment, beyond,
};
pub use large::TEST_HOP_LIMIT;
pub use large::{
    LargePacketReport, LargePacketRequest, LargePacketResult, PacketSink, PathRateResult,
    RateTestReport, RateTestRequest, SendCounts, SinkPorts, send_large,
};
pub use large::{LinkVerdict, QueueWait, RateTestError, rate_in_sum};
pub use median_interval::{median_interval, percentile};
pub use missing_nodes::{MissingNode, MissingNodes};
pub use probe::{
    MAX_PROBES, ProbeError, ProbeRefusal, ProbeReport, ProbeRequest, Prober, ReceivedProbe,
    SendLateness, SentProbe, TimestampSource,
};
pub use probe_schedule::{ProbePattern, ProbePlan, ProbeSequenceNumber, ScheduledProbe};
pub use probed_path::{ProbedPath, paths_per_limiter};
pub use reordering::overtaken;
pub use results::Evidence;
pub use results::{
    DelayComparison, DelayErrorSummary, DelaySummary, PathResult, ProbeSample, RttSummary,
    Tolerance, Verdict, VerdictReason,
};
pub use stop_signal::StopSignal;
