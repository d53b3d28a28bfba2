//! Probes every path continuously while a replay runs.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::ReplayError;
use longhaul_core::units::Span;
use longhaul_measure::{ComparisonBasis, ProbePattern, ProbePlan};
use longhaul_network::timeline::Timeline;
use longhaul_shaping::Impairment;
use longhaul_testbed::{MeasureOptions, MeasurementData, OperationError, Testbed};
use longhaul_verify::steady_interval;

/// Default time between two probes of a path, unless that would exceed [`MAX_PROBES`].
const INTERVAL: Span = Span::from_millis(20);
/// Minimum number of probes per path in an average step, if the interval is raised for a low rate.
const PROBES_PER_STEP: u64 = 10;
/// Maximum number of probes per node. Each node's report must fit in a single protocol message.
pub(crate) const MAX_PROBES: u64 = 400_000;
/// Longest interval with a round of warm-up probes, for which the replay has to wait.
const MAX_WARM_UP: Span = Span::from_millis(1_000);
/// Time between the first counted probe and the first step of the replay.
const LEAD_IN: Span = Span::from_millis(200);
/// Extra time, beyond the longest round trip, to wait for packets that a busy machine delivers
/// late.
const GRACE: Span = Span::from_millis(2_000);
/// Allowance for the offsets of clocks, at both ends of the time in which all nodes probe.
const CLOCK_MARGIN: Span = Span::from_millis(1_000);
/// Interval between requests to stop a measurement. The request is repeated because the measurement
/// may not have started yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A measurement that runs in the background during a replay.
pub struct BackgroundMeasurement {
    options: MeasureOptions,
    thread: std::thread::JoinHandle<Result<MeasurementData, OperationError>>,
    has_succeeded: Arc<AtomicBool>,
    /// The time in which no node can have finished, in nanoseconds since the Unix epoch.
    probing_ns: Range<u64>,
    /// Start of the replay, in nanoseconds since the Unix epoch.
    pub replay_start_ns: u64,
}

impl BackgroundMeasurement {
    /// Starts probing over `second`, a separate connection to the testbed, and chooses a start time
    /// for the replay shortly after the first probes.
    pub fn begin(
        timeline: &Timeline,
        testbed: &mut dyn Testbed,
        mut second: Box<dyn Testbed>,
        interval: Option<Span>,
        ipv6: bool,
    ) -> Result<Self, ReplayError> {
        let end = timeline.end().ok_or(ReplayError::Endless)?;
        let nodes = timeline.names().len();
        let duration = Span::from_nanos(end.as_nanos() + LEAD_IN.as_nanos());
        let peers = nodes as u64 - 1;
        let min_interval = Span::from_nanos(duration.as_nanos().saturating_mul(peers) / MAX_PROBES);
        if let Some(interval) = interval.filter(|interval| *interval < min_interval) {
            return Err(ReplayError::TooManyProbes {
                interval,
                min_interval,
            });
        }
        let whole_millis = Span::from_millis(min_interval.as_nanos().div_ceil(1_000_000));
        let interval =
            interval.unwrap_or_else(|| default_interval(timeline, end, ipv6).max(whole_millis));
        let longest = impairments(timeline)
            .map(|impairment| impairment.delay)
            .max()
            .unwrap_or_default();
        let probes = duration.as_nanos().div_ceil(interval.as_nanos());
        let options = MeasureOptions {
            probes: u32::try_from(probes).unwrap_or(u32::MAX),
            warm_up: u32::from(interval <= MAX_WARM_UP),
            interval,
            grace: Span::from_nanos(2 * longest.as_nanos() + GRACE.as_nanos()),
            ipv6,
            run: longhaul_agent::replay::now_ns() | 2,
        };
        let start_ns = testbed.common_start()?;
        let has_succeeded = Arc::new(AtomicBool::new(false));
        let success = Arc::clone(&has_succeeded);
        let thread = std::thread::spawn(move || {
            let measured = second.measure_from(options, ProbePattern::Steady, start_ns);
            success.store(measured.is_ok(), Ordering::SeqCst);
            measured
        });
        let warm_up = ProbePlan {
            nodes,
            probes: 0,
            warm_up: options.warm_up,
            interval,
            pattern: ProbePattern::Steady,
        }
        .duration();
        let replay_start_ns = start_ns + warm_up.as_nanos() + LEAD_IN.as_nanos();
        let last_probe_ns = replay_start_ns
            .saturating_add(end.as_nanos())
            .saturating_sub(interval.as_nanos());
        let margin_ns = CLOCK_MARGIN.as_nanos();
        Ok(Self {
            options,
            thread,
            has_succeeded,
            probing_ns: replay_start_ns + margin_ns..last_probe_ns.saturating_sub(margin_ns),
            replay_start_ns,
        })
    }

    /// Returns `true` if every node must be probing at `time_ns`.
    pub(crate) fn is_due_at(&self, time_ns: u64) -> bool {
        self.probing_ns.contains(&time_ns)
    }

    /// Returns `true` if the measurement has ended with an error.
    pub(crate) fn has_failed(&self) -> bool {
        self.thread.is_finished() && !self.has_succeeded.load(Ordering::SeqCst)
    }

    /// Waits for the measurement to finish.
    pub fn finish(self) -> Result<(MeasureOptions, MeasurementData), ReplayError> {
        let measured = self.thread.join().map_err(|_| ReplayError::Panicked)?;
        Ok((self.options, measured.map_err(ReplayError::Measure)?))
    }

    /// Stops the measurement now, and drops probes that were sent after the replay ended at
    /// `cut_ns`.
    pub fn cut_short(
        self,
        testbed: &mut dyn Testbed,
        cut_ns: Option<u64>,
    ) -> Result<(MeasureOptions, MeasurementData), ReplayError> {
        let cut_ns = cut_ns.unwrap_or_else(|| testbed.now_ns());
        while !self.thread.is_finished() {
            testbed.finish_measuring(self.options.run)?;
            std::thread::sleep(RETRY_INTERVAL);
        }
        let (options, mut measurement) = self.finish()?;
        let cut_ns = match measurement.clocks.basis() {
            // Convert to the clock that the nodes share, which may differ from the local one.
            ComparisonBasis::OneWay => measurement.clocks.theirs(0, cut_ns),
            ComparisonBasis::RoundTrip => cut_ns,
        };
        let samples = &mut measurement.collected.samples;
        samples.retain(|sample| (1..cut_ns).contains(&sample.sent_ns));
        Ok((options, measurement))
    }
}

/// Returns an interval that overloads no rate limit, as far as the average step of a replay that
/// lasts until `end` still gets enough probes.
fn default_interval(timeline: &Timeline, end: Span, ipv6: bool) -> Span {
    let pass = timeline.pace().length.unwrap_or(end).min(end);
    let longest = pass.as_nanos() / timeline.steps().len() as u64 / PROBES_PER_STEP;
    let longest = Span::from_millis(longest / 1_000_000);
    if longest <= INTERVAL {
        return INTERVAL;
    }
    let needed = timeline
        .intents()
        .map(|network| steady_interval(&network, ipv6));
    needed.fold(INTERVAL, Span::max).min(longest)
}

/// Returns the impairments of all paths in all steps.
fn impairments(timeline: &Timeline) -> impl Iterator<Item = Impairment> {
    timeline.steps().iter().flat_map(|step| step.paths.values())
}
