//! `longhaul traffic`: shows the traffic between the workloads of a namespace.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use comfy_table::CellAlignment;
use longhaul_rescheduler::traffic::prometheus::Endpoint;
use longhaul_rescheduler::traffic::{IgnoredCallers, TrafficEdge, TrafficEndpoint, TrafficGraph};
use longhaul_rescheduler::workload_locations::WorkloadLocations;
use serde_json::{Value, json};

use super::{TrafficSourceArgs, traffic_plot};
use crate::cli::exit_codes::yes_or_no;
use crate::cli::json_option::JsonOutputArgs;
use crate::cli::matrix::{print_note, print_warning};
use crate::cli::{output_formatting, overwrite_protection};
use longhaul_core::formats;
use longhaul_core::sanitize::OneLine;
use longhaul_core::storage;
use longhaul_kubernetes::workloads::measured_delays;

/// Show the traffic between the workloads of a Kubernetes namespace
#[derive(Debug, Args)]
#[command(mut_arg("namespace", |arg| arg.short('n')))]
#[command(after_help = "\
Examples:
  longhaul traffic --kube --namespace shop
  longhaul traffic --kube --over 1m --output edges.csv --plot traffic.svg
  longhaul traffic --kube --prometheus monitoring/prometheus:9090

Without --prometheus, the data comes from the agents of `longhaul manifests traffic`, which need no
service mesh. If --prometheus is a URL, neither cluster access nor --kube is needed.

Exit code: 0 traffic was seen, 1 none was seen or some was missed, 2 the source has no data.")]
pub(in crate::cli) struct TrafficArgs {
    #[command(flatten)]
    namespace: TrafficSourceArgs,
    /// Write the totals to a CSV file for `place --traffic`, with the columns
    /// from,to,request,response,calls
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Draw the traffic; the extension (.svg, .png, .pdf) selects the format
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

/// Prints the remarks on the data, as warnings if some traffic was missed.
pub(super) fn print_notes(traffic: &TrafficGraph) {
    for note in &traffic.notes {
        if traffic.is_incomplete {
            print_warning(note);
        } else {
            print_note(note);
        }
    }
}

pub(in crate::cli) fn run(args: &TrafficArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let (namespace, traffic, locations) = observe(&args.namespace)?;
    print_notes(&traffic);
    let is_piped = args.output.as_deref().is_some_and(storage::is_output);
    if !output_formatting::json_instead(&args.json, out, formats::TRAFFIC, || {
        document(&namespace, &traffic, &locations)
    })? && !is_piped
    {
        if !traffic.edges.is_empty() {
            writeln!(out, "{}", table(&traffic, &locations))?;
        }
        writeln!(out, "{}", summary("totals", &traffic))?;
        if traffic.edges.values().any(TrafficEdge::is_estimate) {
            writeln!(
                out,
                "~ marks an estimated range: one call may span several TCP segments, as with gRPC"
            )?;
        }
    }
    if let Some(file) = &args.output {
        storage::write(file, traffic.to_csv())?;
    }
    if let Some(file) = &args.plot {
        let svg = traffic_plot::svg(
            &format!("Traffic in {namespace}"),
            &summary("mean rates", &traffic),
            &traffic,
            &locations,
        );
        overwrite_protection::write_picture(file, &svg, 2.0)?;
    }
    Ok(yes_or_no(
        !traffic.edges.is_empty() && !traffic.is_incomplete,
    ))
}

fn observe(args: &TrafficSourceArgs) -> anyhow::Result<(String, TrafficGraph, WorkloadLocations)> {
    let kubectl = args.kubectl()?;
    if !args.has_cluster()
        && let Some(prometheus) = args.prometheus()?
        && matches!(prometheus.endpoint, Endpoint::Url(_))
    {
        let Some(namespace) = args.namespace.clone() else {
            anyhow::bail!("a namespace is required, such as --namespace shop");
        };
        let traffic = prometheus.observe(&kubectl, &namespace, args.window())?;
        return Ok((namespace, traffic, WorkloadLocations::default()));
    }
    anyhow::ensure!(
        args.has_cluster() || args.prometheus.is_some(),
        "a source of traffic is required: use --kube or --prometheus http://HOST:9090"
    );
    let none = IgnoredCallers {
        count_collectors: true,
        ..IgnoredCallers::default()
    };
    let (snapshot, traffic) = args.observe(&kubectl, None, &none)?;
    // Ignore errors: the delays only add one column, and reading them needs an extra permission.
    let delays = measured_delays(&kubectl).unwrap_or_default();
    let locations = WorkloadLocations::new(&snapshot, &traffic, delays);
    Ok((snapshot.namespace, traffic, locations))
}

fn table(traffic: &TrafficGraph, locations: &WorkloadLocations) -> String {
    let mut edges: Vec<_> = traffic.edges.iter().collect();
    edges.sort_by(|(_, a), (_, b)| {
        let [a, b] = [a, b].map(|edge| edge.bytes().or(edge.calls).unwrap_or_default());
        b.total_cmp(&a)
    });
    let rows: Vec<[Option<String>; 8]> = edges
        .into_iter()
        .map(|((from, to), edge)| {
            let mark = edge
                .least_calls()
                .filter(|_| edge.is_estimate())
                .map_or_default(|least| format!("~{least:.0}–"));
            let mean = edge
                .milliseconds
                .zip(edge.calls.filter(|calls| *calls > 0.0));
            [
                Some(OneLine(from).to_string()),
                Some(OneLine(to).to_string()),
                edge.calls.map(|calls| format!("{mark}{calls:.0}")),
                edge.failed.map(|failed| format!("{failed:.0}")),
                edge.request.map(traffic_plot::format_bytes),
                edge.response.map(traffic_plot::format_bytes),
                mean.map(|(total, calls)| format!("{:.1}", total / calls)),
                locations
                    .mean_round_trip_ms(from, to, edge)
                    .map(|ms| format!("{ms:.1}")),
            ]
        })
        .collect();
    let header = [
        "FROM",
        "TO",
        "CALLS",
        "FAILED",
        "REQUESTS",
        "RESPONSES",
        "MEAN MS",
        "RTT MS",
    ];
    let columns: Vec<usize> = (0..header.len())
        .filter(|column| rows.iter().any(|row| row[*column].is_some()))
        .collect();
    let mut table = output_formatting::table(columns.iter().map(|column| header[*column]));
    for row in &rows {
        table.add_row(
            columns
                .iter()
                .map(|column| row[*column].as_deref().unwrap_or("-")),
        );
    }
    for column in table.column_iter_mut().skip(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table.trim_fmt()
}

fn summary(amounts: &str, traffic: &TrafficGraph) -> String {
    let origin = traffic.origin();
    if traffic.edges.is_empty() {
        return format!("no traffic {origin}");
    }
    let percent = 100.0 * traffic.unassigned_share(&[]);
    format!("{amounts} {origin}; {percent:.1} % unassigned")
}

fn name(endpoint: &TrafficEndpoint) -> Option<String> {
    (*endpoint != TrafficEndpoint::Unknown).then(|| endpoint.to_string())
}

fn document(namespace: &str, traffic: &TrafficGraph, locations: &WorkloadLocations) -> Value {
    let edges = traffic.edges.iter().map(|((from, to), edge)| {
        json!({
            "from": name(from),
            "to": name(to),
            "request": edge.request,
            "response": edge.response,
            "calls": edge.calls,
            "callsEstimated": edge.is_estimate(),
            "callsRange": edge.least_calls().zip(edge.calls),
            "failed": edge.failed,
            "timeMs": edge.milliseconds,
            "connections": edge.connections,
            "rttMs": locations.mean_round_trip_ms(from, to, edge),
        })
    });
    json!({
        "namespace": namespace,
        "source": traffic.source,
        "seconds": traffic.window.as_secs(),
        "unassigned": traffic.unassigned_share(&[]),
        "complete": !traffic.is_incomplete,
        "countedShare": traffic.quiet_share.unwrap_or(1.0),
        "notes": traffic.notes,
        "edges": edges.collect::<Vec<_>>(),
    })
}
