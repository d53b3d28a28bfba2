//! Checks that the table in `docs/reference/limits.md` matches the constants in the code.

use std::collections::BTreeMap;

use longhaul_agent_client::inventory;
use longhaul_core::limited_reader;
use longhaul_policies::chains::integer_program;

use longhaul_core::yaml;
use longhaul_dataplane::proxy;
use longhaul_experiment::{plan, report};
use longhaul_experiment_kinds::{chains, domains, programs};
use longhaul_network::timeline;
use longhaul_policies::placement;

const PAGE: &str = include_str!("../../docs/reference/limits.md");

const SECOND: u64 = 1_000_000_000;
const DAY: u64 = 24 * 3_600 * SECOND;

/// Returns the description of each count in `docs/reference/limits.md`, with its limit in the code.
fn counts() -> impl Iterator<Item = (&'static str, String)> {
    let nodes_of_lab = longhaul_netns::addressing::MAX_LAB_NODES;
    let counts = [
        ("nodes of a lab", nodes_of_lab as u64),
        ("hosts of an inventory", inventory::MAX_HOSTS as u64),
        ("nodes of a delay matrix", longhaul_matrix::MAX_NODES as u64),
        (
            "nodes of a topology, with its bridges",
            longhaul_formats::MAX_TOPOLOGY_NODES as u64,
        ),
        ("values in a YAML file", yaml::MAX_VALUES as u64),
        ("YAML nesting depth", yaml::MAX_DEPTH as u64),
        ("cells of a sheet", longhaul_formats::MAX_SHEET_CELLS),
        (
            "keys in JSON records",
            longhaul_formats::MAX_RECORD_KEYS as u64,
        ),
        ("steps of a replay", timeline::MAX_SWITCHES as u64),
        (
            "ratio of the longest averaged Mahimahi trace to the shortest",
            timeline::MAX_TRACE_RATIO,
        ),
        (
            "services to be placed",
            placement::problem::MAX_SERVICES as u64,
        ),
        ("trials of a plan", plan::MAX_TRIALS),
        (
            "repetitions of a plan or of one of its events",
            plan::MAX_REPETITIONS.into(),
        ),
        ("random faults in a trial", programs::MAX_FAULTS as u64),
        (
            "operations in the histories of a trial",
            programs::history::MAX_OPERATIONS as u64,
        ),
        (
            "bytes in the histories of a trial",
            programs::history::MAX_BYTES,
        ),
        (
            "nodes of a trial with clock skew",
            longhaul_uml::skewed_clocks::COUNT as u64,
        ),
        ("points of a sweep", plan::MAX_POINTS),
        (
            "spans in a file of traces",
            longhaul_application::traces::MAX_SPANS as u64,
        ),
        ("hosts in a `chains` experiment", chains::MAX_HOSTS as u64),
        (
            "pairs of replicas, with `solver: milp`",
            integer_program::MAX_EDGES as u64,
        ),
        (
            "managers in a `domains` experiment",
            domains::MAX_DOMAINS as u64,
        ),
        ("instances behind a proxy", proxy::MAX_INSTANCES as u64),
        (
            "strategies in the figures of a report",
            report::MAX_PICTURED as u64,
        ),
    ];
    counts
        .into_iter()
        .map(|(what, max)| (what, max.to_string()))
}

/// Like [`counts`], with the limits that have a unit.
fn limits() -> BTreeMap<&'static str, String> {
    let replay = timeline::LATEST.as_nanos() / DAY;
    let quantities = [
        (
            "delay of a path",
            longhaul_matrix::MAX_DELAY.as_nanos() / SECOND,
            "s",
        ),
        (
            "input from a pipe or device",
            limited_reader::MAX_STREAM_BYTES >> 20,
            "MiB",
        ),
        (
            "input file, unpacked",
            limited_reader::MAX_FILE_BYTES >> 20,
            "MiB",
        ),
        (
            "probes in the logs of `ping -D`",
            longhaul_formats::MAX_PING_PROBES,
            "",
        ),
        (
            "RIPE Atlas file",
            longhaul_formats::MAX_ATLAS_BYTES as u64 >> 20,
            "MiB",
        ),
        (
            "Excel workbook",
            longhaul_formats::MAX_WORKBOOK_BYTES >> 20,
            "MiB",
        ),
        (
            "Excel workbook, unpacked",
            longhaul_formats::MAX_UNPACKED_BYTES >> 20,
            "MiB",
        ),
        ("length of a replay", replay, "days"),
    ];
    let quantities =
        quantities.map(|(what, max, unit)| (what, format!("{max} {unit}").trim_end().to_owned()));
    counts().chain(quantities).collect()
}

#[test]
fn documented_limits_match_code() {
    let (sizes, _) = PAGE.split_once("## Accuracy").unwrap();
    let (_, sizes) = sizes.split_once("## Size").unwrap();
    let rows = sizes.lines().filter_map(|line| {
        let cells = line.strip_prefix("| ")?.strip_suffix(" |")?;
        cells.split_once(" | ")
    });
    let written = rows.skip(1).map(|(what, max)| (what, max.replace(',', "")));
    assert_eq!(written.collect::<BTreeMap<_, _>>(), limits());
}
