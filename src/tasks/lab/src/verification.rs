//! Measures a lab and reports a verdict for every path.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::Error;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_measure::{
    self as measure, ImpairmentCheck, PathResult, RangeVerdict, Tolerance, UndersampledImpairment,
    VerdictReason,
};
use longhaul_network::intended::IntendedNetwork;
use longhaul_testbed::{MeasureOptions, MeasurementData};
use longhaul_verify::judgement::caveats;
use longhaul_verify::{MeasurementListener, MeasurementOutcome, verify_applied};

const PROBE_INTERVAL: Span = Span::from_millis(8);
const MAX_PROBES: u32 = 100_000;

/// Maximum number of paths in the `Display` output of a [`Verification`].
const MAX_SHOWN: usize = 30;

#[derive(Debug, Clone, Copy)]
pub(crate) struct VerificationSettings {
    pub(crate) probes: u32,
    pub(crate) percent: f64,
    pub(crate) duration: Duration,
}

impl Default for VerificationSettings {
    fn default() -> Self {
        Self {
            probes: 10,
            percent: 5.0,
            duration: Duration::from_millis(1),
        }
    }
}

impl VerificationSettings {
    pub(crate) fn check(self) -> Result<(), Error> {
        if !(1..=MAX_PROBES).contains(&self.probes) {
            return Err(Error::Invalid(format!(
                "the number of probes must be 1 to {MAX_PROBES}"
            )));
        }
        if !(0.0..=100.0).contains(&self.percent) {
            return Err(Error::invalid("the tolerance must be 0 to 100 %"));
        }
        Ok(())
    }

    pub(crate) fn tolerance(self) -> Tolerance {
        Tolerance {
            relative: self.percent / 100.0,
            absolute: Span::from_nanos(self.duration.as_nanos().try_into().unwrap_or(u64::MAX)),
        }
    }
}

/// The result of verifying a path or a lab. The verdict of a lab is the worst verdict of its paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Everything that was measured is within the tolerance.
    Pass,
    /// The result is inconclusive, because the machine was too busy or there were too few probes.
    NotMeasured,
    /// At least one measurement is outside the tolerance.
    Fail,
}

impl Verdict {
    fn from_measured(verdict: measure::Verdict) -> Self {
        match verdict {
            measure::Verdict::Pass => Self::Pass,
            measure::Verdict::NotMeasured => Self::NotMeasured,
            measure::Verdict::Fail => Self::Fail,
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Pass => "PASS",
            Self::NotMeasured => "NOT MEASURED",
            Self::Fail => "FAIL",
        })
    }
}

/// The measurement of one direction between two nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PathReport {
    /// The sender's name.
    pub from: String,
    /// The receiver's name.
    pub to: String,
    /// The one-way delay that the path should have.
    pub intended: Duration,
    /// The median one-way delay, or `None` if no probe arrived.
    pub measured: Option<Duration>,
    /// The number of probes that were sent.
    pub sent: u32,
    /// The number of probes that were lost.
    pub lost: u32,
    /// The verdict on the path.
    pub verdict: Verdict,
    /// The reason why the path did not pass, or `None` if it passed.
    pub reason: Option<&'static str>,
}

impl PathReport {
    fn new(names: &[NodeName], path: &PathResult, check: &ImpairmentCheck) -> Self {
        let fault = fault_beyond_delay(path, check);
        Self {
            from: names[path.from].to_string(),
            to: names[path.to].to_string(),
            intended: Duration::from_nanos(path.intended.as_nanos()),
            measured: path
                .one_way
                .map(|delays| Duration::from_nanos(delays.p50.as_nanos())),
            sent: path.sent,
            lost: path.lost,
            verdict: fault.map_or(Verdict::from_measured(path.verdict), |_| Verdict::Fail),
            reason: fault.or(path.cause.map(describe)),
        }
    }
}

impl fmt::Display for PathReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} → {}: {}, intended {:?}",
            self.from, self.to, self.verdict, self.intended
        )?;
        if let Some(measured) = self.measured {
            write!(f, ", measured {measured:.3?}")?;
        }
        write!(f, ", {} of {} probes lost", self.lost, self.sent)?;
        self.reason.map_or(Ok(()), |reason| write!(f, ": {reason}"))
    }
}

fn describe(reason: VerdictReason) -> &'static str {
    match reason {
        VerdictReason::Delay => "the median delay is outside the tolerance",
        VerdictReason::NotHeld => "packets that should be delayed or dropped got through",
        VerdictReason::Lost => "too many probes were lost",
        VerdictReason::ProbesLate | VerdictReason::ArrivalsUnrecorded | VerdictReason::LineLate => {
            "the machine was too busy; run fewer tests at once, or raise `Builder::tolerance`"
        }
        VerdictReason::TooFewProbes => "too few probes; raise `Builder::probes`",
        VerdictReason::Interrupted => "the measurement was interrupted",
    }
}

fn fault_beyond_delay(path: &PathResult, check: &ImpairmentCheck) -> Option<&'static str> {
    let ends = (path.from, path.to);
    if check
        .large
        .iter()
        .any(|large| (large.from, large.to) == ends && !large.dropped.is_empty())
    {
        return Some("large packets are dropped");
    }
    if check
        .rates
        .iter()
        .any(|rate| (rate.from, rate.to) == ends && rate.is_wrong())
    {
        return Some("the measured rate is outside the tolerance");
    }
    let found = check
        .paths
        .iter()
        .find(|found| (found.from, found.to) == ends)?;
    [
        (
            found.lost.map(|share| share.judgement),
            "the packet loss differs from the configured value",
        ),
        (
            found.doubled.map(|share| share.judgement),
            "the share of duplicated packets differs from the configured value",
        ),
        (
            found.ahead.map(|share| share.judgement),
            "the share of reordered packets differs from the configured value",
        ),
        (
            found.jitter.map(|jitter| jitter.judgement),
            "the jitter differs from the configured value",
        ),
    ]
    .into_iter()
    .find_map(|(judgement, reason)| (judgement == Some(RangeVerdict::Outside)).then_some(reason))
}

/// The result of [`Lab::verify`](crate::Lab::verify). Its `Display` output shows the worst paths
/// and the notes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "call `assert_pass`, or look at the verdict"]
pub struct Verification {
    verdict: Verdict,
    paths: Vec<PathReport>,
    notes: Vec<String>,
}

impl Verification {
    /// Returns the verdict on the whole lab.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Returns the report of every path.
    pub fn paths(&self) -> &[PathReport] {
        &self.paths
    }

    /// Returns caveats, such as properties that probes cannot prove.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Asserts that the verdict is [`Verdict::Pass`].
    ///
    /// # Panics
    ///
    /// Panics with the paths that failed or were not measured.
    #[track_caller]
    pub fn assert_pass(&self) {
        assert!(self.verdict == Verdict::Pass, "{self}");
    }

    fn new(names: &[NodeName], outcome: &MeasurementOutcome) -> Self {
        let MeasurementOutcome {
            comparison,
            check,
            measurement,
            ..
        } = outcome;
        let mut notes: Vec<String> = measurement
            .measured
            .missing
            .iter()
            .map(|(node, reason)| format!("missing: `{}`: {reason}", names[*node]))
            .collect();
        notes.extend(caveats(&measurement.measured, measurement.faults));
        notes.extend(outcome.expected.notes(comparison, check));
        for link in &outcome.links {
            let name = format!("link {} ({} → {})", link.link, link.from, link.to);
            match (&link.found, &link.wait) {
                (Err(why), _) => notes.push(format!("{name}: not judged: {why}")),
                (Ok(rate), _) if link.has_wrong_rate() => {
                    notes.push(format!(
                        "{name}: FAIL: measured rate {rate}, intended {}",
                        link.intended
                    ));
                }
                (_, Some(wait)) if link.has_wrong_wait() => notes.push(format!(
                    "{name}: FAIL: measured queueing delay {}, intended {}",
                    wait.measured, wait.intended
                )),
                _ => {}
            }
        }
        for UndersampledImpairment { what, probes } in check.not_judged() {
            notes.push(format!(
                "not judged: {what}; raise `Builder::probes` to {probes}"
            ));
        }
        Self {
            verdict: Verdict::from_measured(comparison.verdict),
            paths: comparison
                .paths
                .iter()
                .map(|path| PathReport::new(names, path, check))
                .collect(),
            notes,
        }
    }
}

impl fmt::Display for Verification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} paths: {}", self.paths.len(), self.verdict)?;
        let mut paths = Vec::from_iter(&self.paths);
        paths.sort_by_key(|path| std::cmp::Reverse(path.verdict));
        for path in paths.iter().take(MAX_SHOWN) {
            write!(f, "\n  {path}")?;
        }
        if paths.len() > MAX_SHOWN {
            write!(f, "\n  and {} more", paths.len() - MAX_SHOWN)?;
        }
        self.notes.iter().try_for_each(|note| write!(f, "\n{note}"))
    }
}

pub(crate) fn run(
    testbed: &mut longhaul_netns::Lab,
    intended: &IntendedNetwork,
    settings: VerificationSettings,
) -> Result<Verification, Error> {
    // Late probes of an earlier verification must not count for this one.
    static RUN: AtomicU64 = AtomicU64::new(1);
    let options = MeasureOptions {
        probes: settings.probes,
        warm_up: 1,
        interval: PROBE_INTERVAL,
        grace: MeasureOptions::grace_for(intended.matrix()),
        ipv6: false,
        run: RUN.fetch_add(1, Ordering::Relaxed),
    };
    let verification = longhaul_verify::VerificationInput {
        intended,
        base: &MeasurementData::empty(),
        tolerance: settings.tolerance(),
        subtract_base: false,
        is_interval_fixed: false,
        fastest: PROBE_INTERVAL,
        listener: MeasurementListener {
            steps: &|_, _| (),
            begins: &|_| (),
            is_interrupted: &|| false,
        },
    };
    let _awake = longhaul_testbed::own_process::keep_awake().map_err(Error::testbed)?;
    let mut outcome =
        verify_applied(testbed, &verification, options, &|_| ()).map_err(Error::testbed)?;
    outcome.expected.confirm_lab(intended, &outcome.check);
    let mut verification = Verification::new(intended.matrix().names(), &outcome);
    let tcp = longhaul_netns::lab_tcp_settings(&testbed.info().name);
    verification.notes.extend(
        tcp.filter(|_| !intended.tcp().is_empty())
            .map(|tcp| format!("TCP: {tcp}")),
    );
    let remarks = intended.matrix().remarks().iter();
    verification
        .notes
        .extend(remarks.map(|remark| format!("note: {remark}")));
    Ok(verification)
}
