//! One verification: starts a lab, measures the baseline, applies the matrix and measures again. On a
//! running testbed, it only measures.

use std::num::NonZero;
use std::time::{Duration, SystemTime};

use super::VerifyArgs;
use super::subject::Subject;
use crate::cli::interrupt_handler::InterruptHandler;
use crate::cli::lab_programs;
use crate::cli::progress::Progress;
use longhaul_agent::entry_points::lab_environment;
use longhaul_agent::protocol::ApplyOutcome;
use longhaul_core::host_info::NoiseMeter;
use longhaul_core::message::Message;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_experiment_kinds::programs::lab_supervisor::ProgramFileLifetime;
use longhaul_matrix::DelayMatrix;
use longhaul_measure::{DelayComparison, ImpairmentCheck, LinkVerdict, ProbeSample};
use longhaul_netns::{Lab, LabOptions};
use longhaul_network::intended::IntendedNetwork;
use longhaul_report::{HostNoise, ProbeQuality};
use longhaul_shaping::KernelCapabilities;
use longhaul_testbed::MeasurementData;
use longhaul_testbed::effective_tcp::EffectiveTcpSettings;
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_verify::judgement::{
    EmulationFaults, UnverifiedProperty, caveat_messages, drops_note,
};
use longhaul_verify::{
    MeasurementListener, MeasurementOutcome, VerifyOutcome, VerifySettings, expected_duration,
    verify, verify_in_force,
};

pub(super) struct VerifyResult {
    /// Result of applying the matrix, per node in index order.
    pub(super) outcome: Vec<(NodeIndex, ApplyOutcome)>,
    /// Capabilities of the first reachable node's kernel; all nodes of a lab share one.
    pub(super) abilities: KernelCapabilities,
    /// The samples, with the baseline subtracted if that was requested.
    pub(super) samples: Vec<ProbeSample>,
    /// Time between consecutive probes on each path in the final measurement.
    pub(super) interval: Span,
    /// Duration of the measurement if the probe interval had to be increased for a slow machine
    /// or link, and `None` otherwise.
    slowed: Option<Duration>,
    /// True if the baseline median is subtracted in `comparison`.
    pub(super) subtracted: bool,
    pub(super) comparison: DelayComparison,
    /// Comparison of loss, duplication and jitter with their intended values.
    pub(super) check: ImpairmentCheck,
    pub(super) links: Vec<LinkVerdict>,
    /// Further notes for the user, such as caveats on the verdicts and the location of program
    /// logs.
    expectation: Vec<Message>,
    /// False if the network has properties that no probe can judge.
    pub(super) is_complete: bool,
    /// Configured properties that the measurement could not verify.
    pub(super) unverified: Vec<UnverifiedProperty>,
    /// Baseline delays, measured without impairments; `None` on a running testbed.
    pub(super) base: Option<DelayComparison>,
    /// True if the nodes had other settings than the file.
    pub(super) has_other_settings: bool,
    /// Emulation errors that the backends reported.
    faults: EmulationFaults,
    /// The raw samples, and statistics on how reliably they were taken.
    pub(super) measurement: MeasurementData,
    /// Load of the host during the measurement.
    pub(super) noise: Option<HostNoise>,
    /// The TCP settings in force, if the nodes were a lab.
    pub(super) tcp: Option<EffectiveTcpSettings>,
}

impl VerifyResult {
    fn new(
        args: &VerifyArgs,
        intended: &IntendedNetwork,
        verified: VerifyOutcome,
        noise: Option<HostNoise>,
        tcp: Option<EffectiveTcpSettings>,
    ) -> Self {
        let outcome = verified.outcome;
        let mut expectation = notes(&outcome, intended);
        expectation.extend(
            tcp.as_ref()
                .map(|tcp| Message::detail(format!("TCP: {tcp}"))),
        );
        expectation.extend(verified.notes);

        let planned_interval = args.probes.options(intended.matrix()).interval;
        Self {
            slowed: (outcome.interval > planned_interval).then_some(outcome.measurement.took),
            interval: outcome.interval,
            subtracted: outcome.expected.has_subtracted_base(),
            outcome: verified.apply_outcomes,
            abilities: verified.abilities,
            samples: outcome.samples,
            unverified: outcome
                .expected
                .unjudged(&outcome.comparison, &outcome.check),
            expectation,
            is_complete: outcome.expected.is_covered_by(&outcome.check),
            comparison: outcome.comparison,
            check: outcome.check,
            links: outcome.links,
            base: verified.base,
            has_other_settings: verified.has_other_settings,
            faults: outcome.measurement.faults,
            measurement: outcome.measurement.measured,
            noise,
            tcp,
        }
    }

    /// Returns statistics on the quality of the probing.
    pub(super) fn quality(&self) -> ProbeQuality {
        let collected = &self.measurement.collected;
        let reports = &self.measurement.reports;
        let lateness = reports.iter().filter_map(|report| report.lateness);
        ProbeQuality {
            user_stamped: reports
                .iter()
                .map(|report| u64::from(report.user_stamped))
                .sum(),
            duplicates: collected.duplicates,
            backwards: collected.backwards,
            unexpected: collected.unexpected,
            refused: reports.iter().map(|report| u64::from(report.refused)).sum(),
            lateness_p50: lateness
                .map(|late| late.p50)
                .max()
                .map(|p50| p50.to_string()),
            emulation_drops: self.faults.dropped,
        }
    }

    /// Returns caveats on the results; empty if there are none.
    pub(super) fn caveats(&self) -> Vec<Message> {
        let slowed = self.slowed.map(|took| {
            let interval = self.interval;
            let took = took.as_secs();
            Message::note(format!(
                "the probe interval was raised to {interval}, the shortest that this \
                 machine and the rate limits allow; measuring took {took} s"
            ))
        });
        let base = self.subtracted.then(|| {
            Message::note("each path's baseline (its median without delays) was subtracted")
        });
        caveat_messages(&self.measurement, self.faults)
            .into_iter()
            .chain(slowed.map(Message::into_context))
            .chain(base.map(Message::into_context))
            .chain(self.expectation.iter().cloned())
            .collect()
    }
}

/// Returns a unique lab name. The PID alone is not enough, as it repeats across PID namespaces.
fn unique_name() -> String {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    format!("verify-{}-{:08x}", std::process::id(), now.subsec_nanos())
}

/// Prints the expected duration, as `-v` has no progress bar.
fn announce_duration(args: &VerifyArgs, matrix: &DelayMatrix) {
    let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
    let duration = expected_duration(matrix.len(), args.probes.options(matrix), cpus);
    longhaul_console::output::eprint([Message::detail(format!(
        "verifying {} paths with {} probes each; this takes about {} s",
        matrix.len() * matrix.len().saturating_sub(1),
        args.probes.probes(matrix),
        duration.as_secs()
    ))]);
}

/// Verifies `intended` on `subject`. The trial is `None` if it was interrupted before the delays
/// were measured.
pub(super) fn run(
    args: &VerifyArgs,
    intended: &IntendedNetwork,
    subject: Subject,
) -> anyhow::Result<(Option<VerifyResult>, InterruptHandler)> {
    let matrix = intended.matrix();
    let progress = Progress::new();
    announce_duration(args, matrix);
    let is_own_lab = matches!(subject, Subject::TemporaryLab);
    let (mut testbed, programs) = match subject {
        Subject::TemporaryLab => {
            let programs = lab_programs::from_input(&args.matrix, intended)?;
            (bring_up(args, intended, &progress)?, programs)
        }
        Subject::InForce(testbed) => (*testbed, None),
    };

    let awake = testbed.keep_awake()?;
    let interrupt = InterruptHandler::watch(testbed.connector())?;
    let noise = NoiseMeter::start();
    let settings = VerifySettings {
        probes: args.probes.options(matrix),
        is_interval_fixed: args.probes.interval_is_given(),
        tolerance: args.tolerance.0,
        subtract_base: args.subtract_base,
        only_probes: false,
        backends: args
            .backend
            .backends()
            .choices(&testbed.scope(), intended)?,
        listener: MeasurementListener {
            steps: &|what, duration| progress.run(what, duration),
            begins: &|run| interrupt.set_run(run),
            is_interrupted: &|| interrupt.is_triggered(),
        },
        progress: &|what| progress.set_step(what),
    };
    let name = testbed.identity.name.clone();
    let mut logs = None;
    let tcp = testbed.tcp();
    let verified = if is_own_lab {
        verify(&mut testbed, intended, &settings, || {
            logs = programs
                .map(|programs| programs.start(&name, ProgramFileLifetime::Kept))
                .transpose()?;
            anyhow::Ok(())
        })?
    } else {
        let source = args.matrix.source_name();
        Some(verify_in_force(&mut testbed, intended, &source, &settings)?)
    };
    let has_real_network = testbed.has_real_network();
    let noise = noise.stop();
    drop(awake);
    if is_own_lab {
        progress.set_step("removing the delays");
        testbed.end()?;
    }
    progress.finish();

    let result = verified.map(|mut verified| {
        if is_own_lab {
            let outcome = &mut verified.outcome;
            outcome.expected.confirm_lab(intended, &outcome.check);
        }
        if has_real_network || args.subtract_base {
            let comparison = &verified.outcome.comparison;
            verified.notes.extend(short_paths_warning(comparison));
        }
        let logs = logs.map(|logs| Message::pointer(format!("program logs: {}", logs.display())));
        verified.notes.extend(logs);
        VerifyResult::new(args, intended, verified, noise, tcp)
    });
    Ok((result, interrupt))
}

/// Warns of paths that may pass without their delay, as other latency can take its place.
fn short_paths_warning(comparison: &DelayComparison) -> Option<Message> {
    let tolerance = comparison.tolerance.absolute;
    let count = comparison
        .paths
        .iter()
        .filter(|path| (1..tolerance.as_nanos()).contains(&path.intended.as_nanos()))
        .count();
    let paths = match count {
        0 => return None,
        1 => "1 path is".to_owned(),
        count => format!("{count} paths are"),
    };
    Some(Message::warning(format!(
        "{paths} shorter than the tolerance of {tolerance} and may pass even without a delay; \
         lower --tolerance to judge such paths"
    )))
}

/// Returns notes on dropped packets and on the expected values.
fn notes(outcome: &MeasurementOutcome, intended: &IntendedNetwork) -> Vec<Message> {
    let mut notes =
        Vec::from_iter(drops_note(&outcome.measurement.known.statuses).map(Message::into_context));
    notes.extend(
        outcome
            .expected
            .messages(&outcome.comparison, &outcome.check),
    );
    notes.extend(intended.note_messages());
    notes
}

fn bring_up(
    args: &VerifyArgs,
    intended: &IntendedNetwork,
    progress: &Progress,
) -> anyhow::Result<ConnectedTestbed> {
    let matrix = intended.matrix();
    let name = unique_name();
    progress.set_step(&format!("starting {} nodes", matrix.len()));
    Ok(ConnectedTestbed::from(Lab::start_with_options(
        &name,
        matrix.names(),
        &args.matrix.source_name(),
        lab_environment(matrix.len()),
        LabOptions {
            line: args.line.choice_for(intended),
            ..LabOptions::from_intended(intended)
        },
    )?))
}
