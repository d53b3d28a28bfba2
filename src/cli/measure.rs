//! `longhaul measure`: measures every path of a testbed and compares it with the applied delays.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::SystemTime;

use clap::Args;

use super::append_option::{AppendArgs, Recorder};
use super::exit_codes::exit_code;
use super::interrupt_handler::InterruptHandler;
use super::json_option::JsonReportArgs;
use super::measurement_output::MeasurementOutput;
use super::observed_testbed::ObservedTestbedArgs;
use super::progress::Progress;
use super::shared_args::{ProbeArgs, ToleranceArg};
use longhaul_agent::protocol::NodeStatus;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_core::storage;
use longhaul_core::units::Delay;
use longhaul_report::result_files::{medians_csv, missing_words, result_json};
use longhaul_report::unverified_properties::with_unjudged;
use longhaul_verify::recording::PathSample;
use longhaul_verify::{LiveMeasurement, LiveSettings, MeasurementListener, measure_in_force};

/// Default of `--tolerance`.
const TOLERANCE: &str = "5%,1ms";

/// Measure every path and compare it with the applied delays.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul measure
  longhaul measure --targets router,db:5432 --append day.csv    # from cron
  longhaul measure --hosts web1,db1,db2 --append day.csv
  longhaul measure --probes 50 --interval 5ms --csv measured.csv
  longhaul measure --ipv6 --json measured.json
  longhaul measure --kube --csv cluster.csv       # the agents' latest results
  longhaul measure --kube --probes 20             # probe now, check the delays

Without applied delays, this prints the latencies, and judges only whether probes arrive.

Exit code: 0 every path is within tolerance of its applied delay; 1 some are not,
or a node is missing (the others are still measured); 2 some could not
be judged (busy machine, too few probes), or an input or system error;
130 Ctrl-C, after printing and writing the partial results.")]
pub(super) struct MeasureArgs {
    #[command(flatten)]
    target: ObservedTestbedArgs,
    #[command(flatten)]
    probes: ProbeArgs,
    /// Allowed error of a path's median delay, such as 5% or 1ms; if both are given, the larger
    /// applies
    #[arg(long, value_name = "TOLERANCE", default_value = TOLERANCE)]
    tolerance: ToleranceArg,
    /// Fail if no delay matrix is applied
    #[arg(long)]
    require_delays: bool,
    /// Write the measured median delays to this file, as a delay matrix
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
    #[command(flatten)]
    append: AppendArgs,
    #[command(flatten)]
    json: JsonReportArgs,
}

/// Runs `longhaul measure`.
pub(super) fn run(args: &MeasureArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    args.json.check()?;
    args.csv.as_deref().map_or(Ok(()), storage::check)?;
    let recorder = args.append.recorder()?;
    let has_default_tolerance = TOLERANCE
        .parse()
        .is_ok_and(|default: ToleranceArg| default.0 == args.tolerance.0);
    if let Some(kube) = args
        .target
        .testbed
        .cluster_nodes()
        .filter(|_| args.probes.is_default() && has_default_tolerance && !args.require_delays)
    {
        return kube.measure(args.csv.as_deref(), &recorder, &args.json, out);
    }
    measure_now(args, &recorder, &mut args.json.text(out))
}

/// Probes the paths now, and compares the results with the applied delays.
fn measure_now(
    args: &MeasureArgs,
    recorder: &Recorder,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let record_gap = |error| recorder.record_gap(&args.target.testbed.host_names(), error);
    let mut testbed = args.target.connect().map_err(record_gap)?;
    let progress = Progress::new();
    let interrupt = InterruptHandler::watch(testbed.connector())?;
    let listener = MeasurementListener {
        steps: &|what, duration| progress.run(what, duration),
        begins: &|run| interrupt.set_run(run),
        is_interrupted: &|| interrupt.is_triggered(),
    };
    let awake = testbed.keep_awake()?;
    let settings = LiveSettings {
        options: &|applied| args.probes.options(applied),
        period: None,
        is_interval_fixed: args.probes.interval_is_given(),
        tolerance: args.tolerance.0,
        listener,
    };
    let started = SystemTime::now();
    let result = measure_in_force(&mut testbed, settings);
    let mut result = result.map_err(|error| record_gap(error.into()))?;
    drop(awake);
    progress.finish();
    if args.require_delays && !result.judges_delays {
        result.comparison.verdict = longhaul_measure::Verdict::Fail;
        result.notes.push(Message::failure(
            "no delays are applied; run `longhaul apply` first",
        ));
    } else if !recorder.is_recording() {
        result.notes.extend(result.no_delays_warning());
    }
    if !result.comparison.interrupted {
        recorder.record(started, || PathSample::from_live(&result))?;
    }
    print(&result, out)?;
    args.json.write(|| json(&result))?;
    if let Some(file) = &args.csv {
        let from = format!("{} {}", testbed.identity.kind, testbed.identity.name);
        storage::write(file, medians(&from, &result)?)?;
    }
    Ok(interrupt
        .exit_code()
        .unwrap_or_else(|| exit_code(result.comparison.verdict)))
}

/// Formats the result of a measurement as JSON.
pub(super) fn json(result: &LiveMeasurement) -> String {
    let LiveMeasurement {
        applied,
        comparison,
        check,
        ..
    } = result;
    let backends = backend_names(&result.statuses);
    let json = result_json(
        formats::MEASURE,
        &backends,
        applied.names(),
        comparison,
        check,
    );
    with_unjudged(formats::MEASURE, json, &result.unjudged(), &[], &[])
}

fn print(result: &LiveMeasurement, out: &mut dyn Write) -> io::Result<()> {
    let parts = MeasurementOutput::from_live(result);
    let mut messages = [parts.tables, parts.findings].concat();
    messages.push(Message::verdict(format!(
        "{}; on {}",
        parts.verdict, result.testbed
    )));
    output::summarize(out, parts.has_passed, messages)
}

/// Formats the medians that `--append` would record as a CSV matrix.
fn medians(from: &str, result: &LiveMeasurement) -> anyhow::Result<String> {
    let names = result.applied.names();
    let missing = &result.comparison.missing;
    let without = missing_suffix(&missing_words(names, missing));
    let mut source = format!("longhaul measure of {from}, medians{without}");
    if result.comparison.interrupted {
        source += "; interrupted";
    }
    let date = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let medians = PathSample::from_measurement(names, &result.raw)
        .into_iter()
        .filter(|((from, to), sample)| sample.probes > 0 && !missing.concerns(*from, *to))
        .filter_map(|(path, sample)| Some((path, Delay::from_millis_f64(sample.delay_ms?)?)));
    Ok(medians_csv(names, missing, medians, source, date)?)
}

/// Returns a message suffix that lists the unmeasured nodes, such as `; without n2 (…)`, or an
/// empty string if there are none.
pub(super) fn missing_suffix(missing: &BTreeMap<String, String>) -> String {
    let all: Vec<String> = missing
        .iter()
        .map(|(name, why)| format!("{name} ({why})"))
        .collect();
    if all.is_empty() {
        String::new()
    } else {
        format!("; without {}", all.join(", "))
    }
}

fn backend_names(statuses: &[NodeStatus]) -> String {
    let mut names: Vec<String> = statuses
        .iter()
        .filter_map(|status| status.backend)
        .map(|backend| backend.to_string())
        .collect();
    names.sort();
    names.dedup();
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join("+")
    }
}
