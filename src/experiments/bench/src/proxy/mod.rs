//! `longhaul bench proxy`: per-request cost of the proxy, compared with nginx and HAProxy in the
//! same run.

mod balancer_decision_time;
mod interleaved_load;
mod proxy_kind;
mod proxy_testbed;
mod resource_usage;
mod server_process;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::results::{BaselineComparison, ResultRow, ResultUnit};
use super::runner::{BenchOptions, BenchRun, selected};
use longhaul_console::progress::Progress;
use longhaul_core::sanitize::excerpt;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_core::units::Span;
use longhaul_policies::balance::{Policy, find};
use proxy_kind::ProxyKind;
use proxy_testbed::{LoadSettings, ProxyMeasurement, ProxyMeasurements, ProxyTestbed};

/// Benchmark longhaul's load-balancing proxy, compared with nginx and HAProxy.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul bench proxy            # about ten minutes
  longhaul bench proxy --quick    # shorter measurements, once each
  longhaul bench proxy --repetitions 9 --json proxy.json
  longhaul bench proxy --only footprint --output footprint --seconds 60

All proxies forward to two synthetic services with no service time. nginx uses least_conn with
keep-alive, HAProxy leastconn with http-reuse always; each has one thread or worker and no logs.
All get the same open-loop load, in turns of 0.1 s in rotating order, so that background noise
affects them equally. Added latency is relative to the services alone in the same repetition.
The footprint is measured in consecutive slices of a few seconds, at 40 requests/s from four
clients to ten services. The time to choose an instance covers only the policy.
Every request must be answered exactly once, by the services' own count.
The proxy is `longhaul-proxy` if that is next to this program, otherwise `longhaul proxy`.
Use a release build on an otherwise idle machine.

Exit code: 0 success, 2 something could not be measured.")]
pub(super) struct ProxyBenchArgs {
    #[command(flatten)]
    options: BenchOptions,
    /// Load-balancing policy of the proxy
    #[arg(long, value_name = "NAME", default_value = "qedgeproxy")]
    policy: String,
    /// Measurements to run [default: all]
    #[arg(long, value_name = "NAME", value_enum, num_args = 1..)]
    only: Vec<ProxyBenchmark>,
    /// How long to load each proxy per repetition, in seconds [default: 6, or 1 to 2 with --quick]
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u32).range(1..=3_600))]
    seconds: Option<u32>,
    /// Folder for a CSV file and plots of CPU and memory use over time
    #[arg(long = "output", short, value_name = "DIR")]
    out: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ProxyBenchmark {
    /// Time that the policy takes to choose one of 10 or 1,000 service instances
    Decisions,
    /// Memory and CPU use at 40 requests/s
    Footprint,
    /// CPU use and added latency at 1,000 and 5,000 requests/s
    Costs,
}

/// The request rates at which per-request costs are measured, in requests per second, with their
/// labels.
const RATES: [(u32, &str); 2] = [(1_000, "at 1,000/s"), (5_000, "at 5,000/s")];

/// Number of services behind the proxies when costs are measured.
const SERVICES: usize = 2;
const CLIENTS: u32 = 16;

pub(super) fn run(args: &ProxyBenchArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let policy = find(&args.policy)
        .ok_or_else(|| anyhow::anyhow!("unknown policy `{}`", excerpt(&args.policy)))?;
    if let Some(folder) = &args.out {
        output_directory::check(folder, OutputCommand::Bench)?;
    }
    let mut run = BenchRun::start(&args.options, 7)?;
    let repeat = run.durations.repeat;
    let progress = Progress::new();
    let mut footprint = None;
    for (name, measurement) in selected(&args.only) {
        match measurement {
            ProxyBenchmark::Decisions => {
                run.add(&name, balancer_decision_time::measure(policy, repeat));
            }
            ProxyBenchmark::Footprint => {
                let measurements = measure_footprint(args, policy, repeat, &progress);
                let rows =
                    measurements.map(|slices| resource_usage::rows(footprint.insert(slices)));
                run.add(&name, rows);
            }
            ProxyBenchmark::Costs => {
                let setting = LoadSettings {
                    services: SERVICES,
                    clients: CLIENTS,
                    length: length(args, 1),
                };
                let proxies = ProxyTestbed::start(policy.name, setting)?;
                for (rate, name) in RATES {
                    let slices = proxies.turns(repeat, rate, &progress);
                    let rows = slices.map(|measurements| cost_rows(name, &measurements));
                    run.add_with_heading(name, &format!("{rate} requests/s"), rows);
                }
            }
        }
    }
    for kind in ProxyKind::ALL
        .into_iter()
        .filter(|kind| !kind.is_installed())
    {
        let problem = format!("{0} is not installed (Debian: {0})", kind.program());
        let row = ResultRow::not_measured("beside", kind.name(), problem);
        run.add_with_heading("beside", "baseline", Ok(vec![row]));
    }
    progress.finish();
    let program = if proxy_kind::own_program().is_some() {
        "the separate `longhaul-proxy` executable"
    } else {
        "the `longhaul proxy` subcommand"
    };
    let backend = format!("none; policy {}; the proxy is {program}", policy.name);
    let code = run.finish("BASELINE", backend, out);
    // Write the footprint even if the JSON file could not be written.
    if let (Some(folder), Some(measurements)) = (&args.out, &footprint) {
        let moved = resource_usage::write(folder, measurements, policy.name)?;
        let mut text = args.options.json.text(out);
        write!(text, "{}", output_directory::moved_line(moved.as_deref()))?;
    }
    code
}

/// Returns how long each proxy is loaded in one repetition. With `--quick`, the default is `quick`
/// seconds.
fn length(args: &ProxyBenchArgs, quick: u32) -> Span {
    let usual = if args.options.quick { quick } else { 6 };
    Span::from_secs(u64::from(args.seconds.unwrap_or(usual)))
}

/// Measures memory and CPU use at the request rate of the QEdgeProxy paper.
fn measure_footprint(
    args: &ProxyBenchArgs,
    policy: &Policy,
    repeat: u32,
    progress: &Progress,
) -> anyhow::Result<ProxyMeasurements> {
    let setting = LoadSettings {
        services: resource_usage::INSTANCES,
        clients: resource_usage::CLIENTS,
        length: length(args, 2),
    };
    ProxyTestbed::start(policy.name, setting)?.slices(repeat, resource_usage::RATE, progress)
}

/// Returns the rows for CPU time and added latency at one rate.
fn cost_rows(name: &str, measurements: &ProxyMeasurements) -> Vec<ResultRow> {
    let direct = &measurements[&ProxyKind::Direct];
    let longhaul = &measurements[&ProxyKind::Longhaul];
    let mut rows = Vec::new();
    for kind in [ProxyKind::Nginx, ProxyKind::Haproxy] {
        let Some(theirs) = measurements.get(&kind) else {
            continue;
        };
        let row = |what: &str, label: &str, unit| {
            ResultRow::new(name, format!("{what}, beside {}", kind.name()), unit)
                .with_label(format!("{label}, vs. {}", kind.name()))
        };
        let latency = |what: &str, label: &str, latency: fn(&ProxyMeasurement) -> f64| {
            row(what, label, ResultUnit::Micros)
                .with_values(added_latency(direct, longhaul, latency))
                .beside(
                    BaselineComparison::Difference,
                    added_latency(direct, theirs, latency),
                )
        };
        let requests = row(
            "requests/s per core",
            "requests/s per CPU core",
            ResultUnit::KiloRequests,
        )
        .with_values(kilo_requests_per_core(longhaul))
        .beside(BaselineComparison::Ratio, kilo_requests_per_core(theirs));
        let p50 = latency("added p50", "added latency p50", |slice| slice.p50_us);
        let p99 = latency("added p99", "added latency p99", |slice| slice.p99_us);
        rows.extend(match kind {
            ProxyKind::Nginx => [
                requests.relation_at_least(0.8),
                p50,
                p99.relation_at_most(0.0),
            ],
            _ => [requests, p50, p99],
        });
    }
    let alone = |what, value: fn(&ProxyMeasurement) -> f64| {
        ResultRow::new(name, what, ResultUnit::Micros)
            .beside(BaselineComparison::Ratio, direct.iter().map(value))
    };
    rows.extend([
        alone("p50 without a proxy", |slice| slice.p50_us)
            .with_label("latency p50 without a proxy"),
        alone("p99 without a proxy", |slice| slice.p99_us)
            .with_label("latency p99 without a proxy"),
        alone("p99 lateness of the load", |slice| slice.lateness_us)
            .with_label("p99 lag of the load generator behind its schedule"),
        ResultRow::new(name, "resident", ResultUnit::Megabytes)
            .with_label("memory (RSS) of the proxy")
            .with_values(longhaul.iter().map(|slice| slice.resident_mb)),
    ]);
    rows
}

fn kilo_requests_per_core(measurements: &[ProxyMeasurement]) -> Vec<f64> {
    measurements
        .iter()
        .map(|slice| slice.per_core / 1e3)
        .collect()
}

/// Returns the latency that a proxy adds in each repetition, compared with direct requests to the
/// service.
fn added_latency(
    direct: &[ProxyMeasurement],
    measurements: &[ProxyMeasurement],
    latency: fn(&ProxyMeasurement) -> f64,
) -> Vec<f64> {
    measurements
        .iter()
        .zip(direct)
        .map(|(slice, direct)| latency(slice) - latency(direct))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slices_with_p50(p50s: [f64; 2]) -> Vec<ProxyMeasurement> {
        Vec::from(p50s.map(|p50_us| ProxyMeasurement {
            p50_us,
            per_core: 20_000.0,
            ..ProxyMeasurement::default()
        }))
    }

    #[test]
    fn added_latency_is_computed_per_repetition() {
        let rows = cost_rows(
            "at 1,000/s",
            &ProxyMeasurements::from([
                (ProxyKind::Direct, slices_with_p50([100.0, 300.0])),
                (ProxyKind::Longhaul, slices_with_p50([180.0, 400.0])),
                (ProxyKind::Nginx, slices_with_p50([150.0, 420.0])),
            ]),
        );
        let compared = rows.iter().map(|row| (row.what.as_str(), row.compared()));
        // Added latencies are 80 and 100 against 50 and 120: +30 and -20.
        assert_eq!(
            compared.take(4).collect::<Vec<_>>(),
            [
                ("requests/s per core, beside nginx", Some(1.0)),
                ("added p50, beside nginx", Some(5.0)),
                ("added p99, beside nginx", Some(0.0)),
                ("p50 without a proxy", None),
            ]
        );
    }
}
