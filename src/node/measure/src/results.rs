//! Results of a measurement: raw [`ProbeSample`]s, and the verdicts per path and overall.

use serde::{Deserialize, Serialize};

use super::clock_offset::ComparisonBasis;
use super::missing_nodes::MissingNodes;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Deviation, Rtt, Span};

/// One probe of one path. Lost probes are samples too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeSample {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub seq: u32,
    /// Time of entry into the kernel, in nanoseconds of the sender's real-time clock.
    pub sent_ns: u64,
    /// One-way delay from kernel to kernel, or `None` if the probe did not arrive.
    pub one_way: Option<Delay>,
    /// Round-trip time, or `None` if the reply did not arrive.
    pub rtt: Option<Rtt>,
}

/// Returns the time from the first to the last of a path's probes.
pub(crate) fn sending_time(samples: &[&ProbeSample]) -> Span {
    let times = samples.iter().map(|sample| sample.sent_ns);
    Span::from_nanos(times.clone().max().unwrap_or(0) - times.min().unwrap_or(0))
}

/// The distribution of a path's delays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DelayStatistics<T> {
    pub min: T,
    pub p50: T,
    pub p90: T,
    pub p99: T,
    pub max: T,
}

pub type DelaySummary = DelayStatistics<Delay>;
pub type RttSummary = DelayStatistics<Rtt>;

/// Permitted error of a path's median delay: the larger of a relative and an absolute tolerance.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tolerance {
    /// Tolerance as a fraction of the intended delay, such as 0.05 for 5 %.
    pub relative: f64,
    pub absolute: Span,
}

impl Tolerance {
    /// Returns `true` if a path with the `intended` delay may deviate by `error`.
    pub fn allows(&self, intended: Delay, error: Span) -> bool {
        let relative = intended.as_nanos() as f64 * self.relative;
        error <= self.absolute || error.as_nanos() as f64 <= relative
    }
}

/// Outcome of a check. The overall verdict of several checks is their maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    /// Unknown, because the machine was too busy or there were too few probes.
    NotMeasured,
    /// Outside the tolerance, or nothing arrived.
    Fail,
}

/// The numbers of checks by outcome, from which an overall verdict is built.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Evidence {
    pub passed: usize,
    pub failed: usize,
    pub unjudged: usize,
}

impl Evidence {
    /// Returns the worst outcome. Without any check that passed, it is inconclusive at best.
    pub const fn verdict(self) -> Verdict {
        if self.failed > 0 {
            Verdict::Fail
        } else if self.unjudged > 0 || self.passed == 0 {
            Verdict::NotMeasured
        } else {
            Verdict::Pass
        }
    }
}

impl FromIterator<Verdict> for Evidence {
    fn from_iter<I: IntoIterator<Item = Verdict>>(verdicts: I) -> Self {
        let mut evidence = Self::default();
        for verdict in verdicts {
            *match verdict {
                Verdict::Pass => &mut evidence.passed,
                Verdict::Fail => &mut evidence.failed,
                Verdict::NotMeasured => &mut evidence.unjudged,
            } += 1;
        }
        evidence
    }
}

pub(super) fn overall_verdict(paths: &[PathResult]) -> Verdict {
    let evidence: Evidence = paths.iter().map(|path| path.verdict).collect();
    evidence.verdict()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum VerdictReason {
    /// Failure: the median is outside the tolerance.
    Delay,
    /// Failure: more packets skipped the delay than the intended reordering explains.
    NotHeld,
    /// Failure: too many probes were lost to determine the median.
    Lost,
    /// Not measured: the probes were sent after the receiver had stopped listening.
    ProbesLate,
    /// Not measured: probes were answered, but the receiver did not record when they arrived.
    ArrivalsUnrecorded,
    /// Not measured: the sender's delay line sent enough packets late to explain the error.
    LineLate,
    /// Not judged: there are too few probes to tell whether the path delays packets.
    TooFewProbes,
    /// Not measured: the measurement was interrupted before the probes of this path.
    Interrupted,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PathResult {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub intended: Delay,
    /// Expected median, which with jitter can differ from the intended delay.
    pub intended_median: Delay,
    pub intended_rtt: Rtt,
    /// Sum of the expected median delays in both directions.
    pub intended_rtt_median: Rtt,
    /// One-way delay; `None` when no probe arrived.
    pub one_way: Option<DelaySummary>,
    /// 95 % confidence interval of the median one-way delay; `None` if fewer than 6 probes arrived.
    pub one_way_ci: Option<(Delay, Delay)>,
    /// Maximum error of the one-way delays due to clock offsets between hosts; `None` if unknown.
    pub clock_bound: Option<Span>,
    /// Round trip; `None` when no answer arrived.
    pub rtt: Option<RttSummary>,
    pub sent: u32,
    /// Number of probes for which neither an arrival nor a reply was seen.
    pub lost: u32,
    /// Maximum sampling error of the median, below and above the intended one.
    pub chance: (Span, Span),
    /// Measured minus intended median, for the one-way delay or the round-trip time, whichever is
    /// being judged.
    pub error: Option<Deviation>,
    pub verdict: Verdict,
    /// Reason why the path does not pass. Also `None` if a node is missing, or if all probes are
    /// lost as intended.
    pub cause: Option<VerdictReason>,
    /// Number of probes needed to judge the path, if it had too few.
    pub probes_needed: Option<u64>,
}

impl PathResult {
    /// Returns `true` if all probes were lost, and the network is meant to lose them.
    pub fn is_cut(&self) -> bool {
        self.verdict == Verdict::Pass && self.error.is_none() && self.sent > 0
    }
}

/// The distribution of |measured − intended| over all probes that arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DelayErrorSummary {
    pub p50: Span,
    pub p99: Span,
    pub max: Span,
}

#[derive(Debug, Clone, PartialEq)]
pub struct DelayComparison {
    pub basis: ComparisonBasis,
    /// Every path, in the matrix's row-major order.
    pub paths: Vec<PathResult>,
    /// Errors of all probes on all paths, or `None` if none arrived.
    pub error: Option<DelayErrorSummary>,
    pub sent: u64,
    pub lost: u64,
    /// The worst verdict of all paths.
    pub verdict: Verdict,
    pub tolerance: Tolerance,
    pub missing: MissingNodes,
    pub latest: Span,
    /// Time that each additional probe per path would add to the measurement; zero if unknown.
    pub each_probe: Span,
    /// True if the measurement was interrupted, leaving paths with fewer probes than planned.
    pub interrupted: bool,
}

impl DelayComparison {
    pub fn count(&self, verdict: Verdict) -> usize {
        self.paths
            .iter()
            .filter(|path| path.verdict == verdict)
            .count()
    }

    /// Returns the number of paths whose delay is not judged because all their probes are lost, as
    /// intended.
    pub fn lost_as_intended(&self) -> usize {
        self.paths
            .iter()
            .filter(|path| path.cause.is_none() && path.error.is_none() && path.sent > 0)
            .count()
    }

    /// Returns the number of probes needed to judge all paths, if some had too few.
    pub fn probes_needed(&self) -> Option<u64> {
        self.paths
            .iter()
            .filter_map(|path| path.probes_needed)
            .max()
    }

    /// Returns a path's intended delay and measured median in milliseconds, either one-way or
    /// round-trip, whichever is being judged.
    pub fn judged_ms(&self, path: &PathResult) -> (f64, Option<f64>) {
        match self.basis {
            ComparisonBasis::OneWay => (
                path.intended.as_millis_f64(),
                path.one_way.map(|delay| delay.p50.as_millis_f64()),
            ),
            ComparisonBasis::RoundTrip => (
                path.intended_rtt.as_millis_f64(),
                path.rtt.map(|rtt| rtt.p50.as_millis_f64()),
            ),
        }
    }

    /// Returns a path's expected median in milliseconds; with jitter or a rate limit it differs
    /// from the intended delay.
    pub fn expected_ms(&self, path: &PathResult) -> f64 {
        match self.basis {
            ComparisonBasis::OneWay => path.intended_median.as_millis_f64(),
            ComparisonBasis::RoundTrip => path.intended_rtt_median.as_millis_f64(),
        }
    }

    /// Returns [`DelayComparison::expected_ms`] if the expected median differs from the configured
    /// delay, as it can with jitter.
    pub fn shifted_ms(&self, path: &PathResult) -> Option<f64> {
        let shifted = match self.basis {
            ComparisonBasis::OneWay => path.intended_median != path.intended,
            ComparisonBasis::RoundTrip => path.intended_rtt_median != path.intended_rtt,
        };
        shifted.then(|| self.expected_ms(path))
    }

    /// Returns the signed error of a path's median relative to the allowed error (tolerance plus
    /// sampling error). Values beyond ±1 fail. Returns `None` if nothing arrived.
    pub fn share_of_allowed(&self, path: &PathResult) -> Option<f64> {
        let error = path.error?;
        let chance = if error.as_nanos() < 0 {
            path.chance.0
        } else {
            path.chance.1
        };
        let relative = self.expected_ms(path) * 1e6 * self.tolerance.relative;
        let allowed =
            relative.max(self.tolerance.absolute.as_nanos() as f64) + chance.as_nanos() as f64;
        let share = error.magnitude().as_nanos() as f64 / allowed.max(1.0);
        Some(if error.as_nanos() < 0 { -share } else { share })
    }
}
