//! The steps of `verify`: measure the unimpaired paths, apply the delays, and measure again.

use super::pacing::Pacing;
use super::probe_interval::sustainable_interval;
use super::{
    MANY_NODES, MeasurementListener, MeasurementOutcome, VerificationInput, check_large,
    check_links, check_rates, in_turns, pace, rates_take,
};
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::ApplyOutcome;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{DelayComparison, LinkVerdict, Tolerance, Verdict, compare_by};
use longhaul_network::intended::{IntendedNetwork, NameScope, Rules};
use longhaul_shaping::{BackendChoice, KernelCapabilities, Row};
use longhaul_testbed::port::{ConnectedTestbed, mismatch};
use longhaul_testbed::real_delays::RealDelays;
use longhaul_testbed::{MeasureOptions, MeasurementData, Testbed, TestbedError};

/// Number of probes per path in the unimpaired baseline measurement. Few are needed, as it only
/// shows the latency that the machine itself adds.
pub const BASE_PROBES: u32 = 3;

/// The parameters of [`verify`].
pub struct VerifySettings<'a> {
    pub probes: MeasureOptions,
    /// True if the probe interval is kept even when the machine is too slow for it.
    pub is_interval_fixed: bool,
    pub tolerance: Tolerance,
    /// True if the medians of the unimpaired paths are subtracted from each sample.
    pub subtract_base: bool,
    /// True if only probes are sent: large packets and the rates of links are not checked.
    pub only_probes: bool,
    pub backends: Vec<BackendChoice>,
    pub listener: MeasurementListener<'a>,
    /// Progress callback for steps whose duration is unknown.
    pub progress: &'a dyn Fn(&str),
}

/// The result of [`verify`].
pub struct VerifyOutcome {
    /// The nodes on which delays were applied, in node order, each with its result.
    pub apply_outcomes: Vec<(NodeIndex, ApplyOutcome)>,
    /// Capabilities of the first reachable node's kernel.
    pub abilities: KernelCapabilities,
    /// The results for the paths before any delay was applied; `None` if the nodes had delays.
    pub base: Option<DelayComparison>,
    pub outcome: MeasurementOutcome,
    /// True if the nodes had other settings than the file, which explains paths that fail.
    pub has_other_settings: bool,
    /// Remarks on the baseline, and on nodes that were not measured.
    pub notes: Vec<Message>,
}

/// Applies delays that were matched to the target with [`ConnectedTestbed::fit`], and measures
/// every path. The delays stay in place afterwards. `before_measuring` runs once they are applied.
///
/// Returns `None` if it was interrupted before the delays were applied.
pub fn verify<E: From<TestbedError>>(
    testbed: &mut ConnectedTestbed,
    intended: &IntendedNetwork,
    settings: &VerifySettings<'_>,
    before_measuring: impl FnOnce() -> Result<(), E>,
) -> Result<Option<VerifyOutcome>, E> {
    let bare = Baseline::measure(testbed.testbed(), intended.matrix(), settings)?;
    if (settings.listener.is_interrupted)() {
        return Ok(None);
    }
    (settings.progress)("apply the matrix");
    let apply_outcomes = apply_where_present(testbed.testbed(), intended, &settings.backends)?;
    before_measuring()?;
    let mut outcome = measure_delays(testbed.testbed(), intended, settings, &bare)?;
    let mut notes = Vec::from_iter(bare.real.note());
    notes.extend(check_surroundings(
        testbed,
        intended,
        settings,
        &mut outcome,
    )?);

    let samples = &bare.measurement.collected.samples;
    Ok(Some(VerifyOutcome {
        base: Some(compare_by(
            &bare.measurement.clocks,
            &bare.matrix,
            samples,
            settings.tolerance,
        )),
        abilities: bare.abilities,
        has_other_settings: false,
        apply_outcomes,
        outcome,
        notes,
    }))
}

/// Fails the verdict for the networks and nodes that the probes have left out, and for crashed
/// programs. Returns notes.
pub(super) fn check_surroundings(
    testbed: &mut ConnectedTestbed,
    intended: &IntendedNetwork,
    settings: &VerifySettings<'_>,
    outcome: &mut MeasurementOutcome,
) -> Result<Vec<Message>, TestbedError> {
    let status = testbed.survey()?;
    let mut notes = status.notes;
    notes.extend(super::other_networks::check(
        testbed.testbed(),
        None,
        &mut outcome.comparison,
        settings.probes.ipv6,
    )?);

    if outcome.comparison.verdict != Verdict::Pass && intended.beyond_delay().is_some() {
        let pacing = Pacing {
            network: &intended.to_network(),
            tolerance: settings.tolerance,
            is_interval_fixed: settings.is_interval_fixed,
        };
        notes.extend(pacing.crowding_note(MeasureOptions {
            interval: outcome.interval,
            ..settings.probes
        }));
    }

    for (node, why) in status.absent {
        outcome.comparison.verdict = Verdict::Fail;
        notes.push(Message::failure(format!("missing: `{node}`: {why}")));
    }
    // On one machine, the failures are those of a lab's programs, which no probe shows.
    if status.has_failed && testbed.is_local() {
        outcome.comparison.verdict = Verdict::Fail;
        notes.extend(
            status
                .kept
                .into_iter()
                .map(|line| Message::failure(line.text)),
        );
    }
    Ok(notes)
}

/// The measurement before any delay is applied.
struct Baseline {
    abilities: KernelCapabilities,
    matrix: DelayMatrix,
    options: MeasureOptions,
    measurement: MeasurementData,
    /// The latency that is subtracted although the user has not asked for that.
    real: RealDelays,
}

impl Baseline {
    fn measure(
        testbed: &mut dyn Testbed,
        delayed: &DelayMatrix,
        settings: &VerifySettings<'_>,
    ) -> Result<Self, TestbedError> {
        let abilities = testbed.present()?.testbed().abilities()?;
        let zeros = vec![Delay::ZERO; delayed.delays().len()];
        let matrix = DelayMatrix::new(delayed.names().to_vec(), zeros).map_err(mismatch)?;
        let is_large_lab = matrix.len() > MANY_NODES && testbed.keeps_delays();
        let probes = if matrix.len() > MANY_NODES && !settings.subtract_base {
            1
        } else {
            BASE_PROBES
        };
        let options = MeasureOptions {
            probes: probes.min(settings.probes.probes),
            grace: MeasureOptions::grace_for(&matrix),
            run: settings.probes.run ^ 1,
            // The nodes of a lab know their neighbours from the start.
            warm_up: if is_large_lab {
                0
            } else {
                settings.probes.warm_up
            },
            interval: fastest(testbed, settings, false),
            ..settings.probes
        };
        let measurement = in_turns(
            testbed,
            options,
            "measure without delays",
            &settings.listener,
        )?;
        let real = if testbed.keeps_delays() || settings.subtract_base {
            RealDelays::default()
        } else {
            RealDelays::from_samples(testbed.nodes(), &measurement.collected.samples)
        };
        Ok(Self {
            abilities,
            matrix,
            options,
            measurement,
            real,
        })
    }
}

/// Returns the shortest probe interval. The nodes of a lab share one machine.
pub(super) fn fastest(
    testbed: &mut dyn Testbed,
    settings: &VerifySettings<'_>,
    has_delays: bool,
) -> Span {
    let interval = settings.probes.interval;
    if testbed.keeps_delays() && !settings.is_interval_fixed {
        interval.max(sustainable_interval(testbed.nodes().len(), has_delays))
    } else {
        interval
    }
}

/// Measures the delays, at a probe rate that the machine sustained on the unimpaired paths.
fn measure_delays(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    settings: &VerifySettings<'_>,
    bare: &Baseline,
) -> Result<MeasurementOutcome, TestbedError> {
    let nodes = intended.matrix().len();
    let fastest = fastest(testbed, settings, true);
    let mut options = MeasureOptions {
        interval: fastest,
        ..settings.probes
    };
    if !settings.is_interval_fixed {
        options.interval = pace(options, bare.options, nodes, &bare.measurement);
    }
    if nodes > MANY_NODES {
        // The baseline measurement has already resolved all neighbours, and warm-up probes would
        // only hold up the real ones.
        options.warm_up = 0;
    }
    let real = (!bare.real.is_empty()).then(|| {
        let mut real = bare.measurement.clone();
        real.collected.samples.clone_from(&bare.real.samples);
        real
    });
    let verification = VerificationInput {
        intended,
        base: real.as_ref().unwrap_or(&bare.measurement),
        tolerance: settings.tolerance,
        subtract_base: settings.subtract_base || real.is_some(),
        is_interval_fixed: settings.is_interval_fixed,
        fastest,
        listener: settings.listener,
    };
    if settings.only_probes {
        return Ok(verification.measure(testbed, options)?);
    }
    verify_applied(testbed, &verification, options, settings.progress)
}

/// Measures delays that are applied already, then checks large packets and rates.
pub fn verify_applied(
    testbed: &mut dyn Testbed,
    verification: &VerificationInput<'_>,
    options: MeasureOptions,
    progress: &dyn Fn(&str),
) -> Result<MeasurementOutcome, TestbedError> {
    let intended = verification.intended;
    let mut outcome = verification.measure(testbed, options)?;
    if !outcome.comparison.interrupted {
        progress("send large packets");
        outcome.check.large = check_large(testbed, intended, options.ipv6)?;
        if let Some(takes) = rates_take(intended) {
            let seconds = takes.as_secs().max(1);
            progress(&format!("measure the link rates (about {seconds} s)"));
            outcome.check.rates = check_rates(testbed, intended, options.ipv6)?;
        }
        outcome.links = check_links(testbed, intended, options.ipv6)?;
        outcome.expected.cover_links(&outcome.links);
    }
    if outcome.links.iter().any(LinkVerdict::is_wrong) {
        outcome.comparison.verdict = Verdict::Fail;
    }
    outcome.comparison.verdict = outcome.comparison.verdict.max(outcome.check.verdict());
    Ok(outcome)
}

/// Atomically applies the impairments of the nodes that respond. Paths to nodes with unknown
/// addresses are left out.
fn apply_where_present(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    backends: &[BackendChoice],
) -> Result<Vec<(NodeIndex, ApplyOutcome)>, TestbedError> {
    let mut rows = intended.to_rows(testbed.nodes());
    for row in &mut rows {
        row.paths.retain(|path| !path.selectors.is_empty());
    }
    let mut reachable = testbed.present()?;
    let rows = reachable.among(rows);
    let backends = reachable.among(backends.to_vec());
    let applied = reachable.testbed().apply(rows, &backends)?;
    Ok(reachable.places().iter().copied().zip(applied).collect())
}

/// Applies delays that are already in node order.
pub fn apply_intended(
    testbed: &mut dyn Testbed,
    intended: &IntendedNetwork,
    backends: &[BackendChoice],
) -> Result<Vec<ApplyOutcome>, TestbedError> {
    testbed.check_size(intended.matrix().len())?;
    let rows: Vec<Row> = intended.to_rows(testbed.nodes());
    let scope = NameScope::new(testbed.nodes(), intended.regions());
    let intents = NodeIntent::for_all(rows, &Rules::for_file(intended, &scope), &scope);
    Ok(testbed.apply(intents, backends)?)
}
