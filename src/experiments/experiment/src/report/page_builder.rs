//! Assembles the report page of a run.

use serde_json::Value;

use super::caveats::{caveats, is_dilated};
use crate::kind_traits::{FigureInput, PointDescription, TrialTables};
use crate::plan::{TestbedKind, plain_text};
use crate::plural::counted;
use crate::run::{self, MetricDescription};
use longhaul_core::shell_quoting::quoted;
use longhaul_report::number;
use longhaul_report::page::{Block, Cell, Page, PageTable, Section};

use super::answer;
use super::claims;
use super::delay_heat_maps::{self, TopologyDelays};
use super::figures;
use super::overview;
use super::page_blocks::{section, table};
use super::results::RunResults;
use super::shared_links_section;
use super::simulation_comparison;
use super::sweep;
use super::testbed_health;
use super::top_strategies::TopStrategyResults;
use super::verdict::JudgedClaim;

/// The data from which the report page is built.
pub(super) struct PageInput<'a> {
    pub(super) results: &'a RunResults<'a>,
    /// Trials of the plan as written.
    pub(super) trials: &'a [TrialTables],
    /// Trials of all sweep points, with only the tables on the testbed's health.
    pub(super) health: &'a [TrialTables],
    pub(super) delays: &'a [TopologyDelays],
    /// Names and values that describe the topologies and the sweep.
    pub(super) network: &'a [(String, String)],
    pub(super) judged: &'a [JudgedClaim],
    pub(super) plan: &'a str,
    /// Content of `run.json`.
    pub(super) record: Option<&'a Value>,
}

/// Maximum number of rows in the scenario table, since a timeline may have thousands of events.
const MAX_SETTINGS: usize = 100;

/// The results and trials that are shown in figures, which may be a subset of the run.
struct PlottedResults<'a> {
    results: &'a RunResults<'a>,
    /// Trials of the plan as written.
    trials: &'a [TrialTables],
}

pub(super) fn page(input: &PageInput) -> Page {
    let results = input.results;
    let description = results.description;
    // A testbed that only a newer version knows is shown by its name.
    let name = description.testbed.as_str();
    let place = TestbedKind::named(name).map_or(name, |testbed| testbed.labels().place);
    let mut lead = vec![
        answer::question(results),
        format!(
            "Experiment run by longhaul {}. Testbed: {place}.",
            description.version
        ),
    ];
    lead.extend(versions(results).map(|text| format!("Its trials were run by {text}.")));
    let mut sections = Vec::new();
    if !input.judged.is_empty() {
        sections.push(claims::section(input.results, input.judged));
    }
    let requested = figures::requested(results);
    if !requested.is_empty() {
        sections.push(section("Figures", requested));
    }
    sections.extend(outcome(input));
    sections.push(section("Delays", delay_heat_maps::blocks(input.delays)));
    sections.push(section(
        "Caveats",
        vec![Block::List(caveats(results, input.judged))],
    ));
    sections.push(repeat(input));
    Page {
        title: description.name.clone(),
        lead,
        has_contents: true,
        sections,
        ..Page::default()
    }
}

fn outcome(input: &PageInput) -> Vec<Section> {
    let point = input.results.written();
    let headlines = headlines(input.results);
    let fewer = TopStrategyResults::select(input.results, input.trials, headlines.first().copied());
    let few = fewer.as_ref().map(TopStrategyResults::results);
    let plotted = PlottedResults {
        results: few.as_ref().unwrap_or(input.results),
        trials: fewer.as_ref().map_or(input.trials, |fewer| &fewer.trials),
    };
    let mut blocks: Vec<Block> = fewer
        .as_ref()
        .map(|fewer| fewer.notice.clone())
        .map(Block::Notice)
        .into_iter()
        .collect();
    blocks.extend(results(input.results, plotted.results, &headlines));
    let diagram = point.kind_sections().diagram(point, input.trials);
    blocks.extend(diagram.map(|figure| Block::Figure(Box::new(figure))));
    let mut sections = Vec::new();
    if !input.results.description.metrics.is_empty() {
        sections.push(section("Results", blocks));
    }
    sections.extend(simulation_comparison::section(input.results));
    let details = details(input, &plotted);
    if !details.is_empty() {
        sections.push(section("Details", details));
    }
    sections.extend(shared_links_section::section(input.trials, point));
    sections.extend(testbed_health::section(input.health, input.results));
    let mut swept = headlines.clone();
    for claim in &input.results.description.claims {
        let metric = claim
            .expectation
            .metric()
            .and_then(|name| input.results.metric(name));
        swept.extend(metric.filter(|metric| !swept.contains(metric)));
    }
    let swept = sweep::sweep(plotted.results, &swept);
    if !swept.is_empty() {
        let text = "These results repeat the plan with other parameter values. A claim gets the \
        verdict “depends” if it holds with the plan's unswept values but not with some of \
        these.";
        let mut blocks = vec![Block::Text(text.to_owned())];
        blocks.extend(swept);
        sections.push(section("Sweep", blocks));
    }
    sections.push(setting(input, point));
    sections
}

/// Lists how many trials each longhaul version ran, if the run used several versions.
pub(super) fn versions(results: &RunResults) -> Option<String> {
    let originals = results.records.iter().filter(|record| {
        let id = record.trial_id();
        results.metadata.metadata.original(id) == id
    });
    let all = run::versions(&results.description.version, originals);
    let text = all
        .iter()
        .map(|(version, count)| format!("longhaul {version} ({})", counted(*count, "trial")));
    (all.len() > 1).then(|| text.collect::<Vec<_>>().join(" and "))
}

/// Returns the headline metrics.
fn headlines<'a>(results: &'a RunResults) -> Vec<&'a MetricDescription> {
    results
        .written()
        .kind_sections()
        .headlines()
        .into_iter()
        .filter_map(|name| results.metric(name))
        .collect()
}

fn results(
    results: &RunResults,
    drawn: &RunResults,
    headlines: &[&MetricDescription],
) -> Vec<Block> {
    let point = results.written();
    let pooled = Block::Table(overview::table(results, point));
    let is_named = point.shown_topologies().len() > 1;
    let is_one_size = point
        .topologies
        .array_windows()
        .all(|[first, second]| first.nodes == second.nodes);
    let is_separate = is_named || !is_one_size;
    let mut blocks = Vec::new();
    let mut folded = Vec::new();
    if point.topologies.len() > 1 {
        for metric in &results.description.metrics {
            let table = Block::Table(overview::by_topology(results, point, metric));
            if is_separate && headlines.contains(&metric) {
                blocks.push(table);
            } else {
                folded.push(table);
            }
        }
    }
    blocks.push(if is_separate {
        Block::Fold("Means over all topologies".to_owned(), vec![pooled])
    } else {
        pooled
    });
    if !folded.is_empty() {
        blocks.push(Block::Fold("More results by topology".to_owned(), folded));
    }
    blocks.extend(
        headlines
            .iter()
            .map(|metric| overview::figure(drawn, drawn.written(), metric)),
    );
    blocks
}

fn details(input: &PageInput, plotted: &PlottedResults) -> Vec<Block> {
    let Some(first) = input.delays.first() else {
        return Vec::new();
    };
    if plotted.trials.is_empty() && !input.results.final_failures().is_empty() {
        return Vec::new();
    }
    if plotted.trials.is_empty() {
        let text = "No trial with the plan's unswept values has finished yet.";
        return vec![Block::Text(text.to_owned())];
    }
    let point = plotted.results.written();
    point.kind_sections().figures(&FigureInput {
        point,
        trials: plotted.trials,
        matrix: &first.intended,
        over: &input.results.interval_words(),
        results: Some(plotted.results),
        event_labels: &plotted.results.metadata.metadata.event_labels,
    })
}

fn setting(input: &PageInput, point: &PointDescription) -> Section {
    let results = input.results;
    let description = results.description;
    let mut rows: Vec<(String, String)> = point.setting.clone();
    rows.truncate(MAX_SETTINGS);
    for (at, label) in &results.metadata.metadata.event_labels {
        let time = format!("at {at}");
        if let Some((name, _)) = rows.iter_mut().find(|(name, _)| *name == time) {
            *name = format!("{time}: {label}");
        }
    }
    if point.setting.len() > MAX_SETTINGS {
        let more = point.setting.len() - MAX_SETTINGS;
        rows.push(("…".to_owned(), format!("{more} more, in plan.json")));
    }
    rows.extend_from_slice(input.network);
    rows.extend(
        description
            .settings
            .iter()
            .map(|(path, value)| (format!("set for this run: {path}"), value.clone())),
    );
    rows.extend(
        results
            .tcp()
            .into_iter()
            .map(|tcp| ("TCP settings".to_owned(), tcp)),
    );
    let assignments = results.metadata.hosts.iter();
    rows.extend(assignments.map(|hosts| ("hosts".to_owned(), hosts.to_string())));
    let repetitions = description.repetitions.to_string();
    rows.push(("repetitions".to_owned(), repetitions));
    rows.push(("seed".to_owned(), description.seed.to_string()));
    if is_dilated(description) {
        let scale = description.time_scale.to_string();
        rows.push(("plan seconds per real second".to_owned(), scale));
    }
    let rows = rows
        .into_iter()
        .map(|(name, value)| vec![Cell::plain(name), Cell::plain(value)]);
    let settings = table("Experiment parameters", &[], rows.collect());
    let strategies = point.strategies.iter().map(|strategy| {
        let mut parameters = strategy
            .parameters
            .iter()
            .map(|(name, value)| format!("{name} {}", plain_text(value)))
            .collect::<Vec<_>>()
            .join(", ");
        if parameters.is_empty() {
            parameters.push('–');
        }
        let program = strategy.program.as_ref().map(|args| args.join(" "));
        vec![
            Cell::plain(&strategy.name),
            Cell::plain(program.as_ref().unwrap_or(&strategy.policy)),
            Cell::plain(parameters),
        ]
    });
    let head = ["strategy", "policy", "parameters"];
    let strategies = table("Strategies", &head, strategies.collect());
    section(
        "Setup",
        vec![Block::Table(settings), Block::Table(strategies)],
    )
}

fn repeat(input: &PageInput) -> Section {
    let description = input.results.description;
    let mut blocks = Vec::new();
    if let Some(record) = input.record {
        let args = record["command"].as_array().into_iter().flatten();
        let command = repeat_command(args.filter_map(Value::as_str))
            .map(quoted)
            .collect::<Vec<_>>()
            .join(" ");
        if !command.is_empty() {
            blocks.push(Block::Code(command));
        }
        let is_simulated =
            TestbedKind::named(&description.testbed).is_some_and(TestbedKind::is_simulated);
        blocks.push(Block::Table(provenance(record, is_simulated)));
    }
    let is_repeatable =
        TestbedKind::named(&description.testbed).is_some_and(|testbed| !testbed.is_real_time());
    let repeats = if is_repeatable {
        "so the same longhaul version gives the same results"
    } else {
        "but real-time trials still differ from run to run"
    };
    blocks.push(Block::Text(format!(
        "All random choices come from the seed {}, {repeats}. In the run directory, plan.yaml is \
         the original plan, plan.json is the parsed plan, and metrics.csv has every metric of \
         every trial. The files that the plan names are there too: `longhaul run plan.yaml` in a \
         copy of the directory repeats the run, and `longhaul report` writes this page again.",
        description.seed
    )));
    let plan = vec![Block::Code(input.plan.to_owned())];
    blocks.push(Block::Fold("Original plan".to_owned(), plan));
    section("How to repeat this run", blocks)
}

/// Rewrites a recorded command so that it repeats the run into a new folder.
fn repeat_command<'a>(args: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    // Stored runs may have the name `--out`.
    const FOLDER: [&str; 5] = ["--output", "--out", "-o", "--shard", "--skip"];
    let mut is_folder = false;
    args.enumerate().filter_map(move |(index, arg)| {
        if index == 0 {
            return Some("longhaul");
        }
        if std::mem::take(&mut is_folder) {
            return None;
        }
        is_folder = FOLDER.contains(&arg);
        let joined = arg
            .split_once('=')
            .is_some_and(|(option, _)| FOLDER.contains(&option));
        let short = arg.starts_with("-o") && !arg.starts_with("--");
        (!is_folder && !joined && !short && arg != "--resume").then_some(arg)
    })
}

/// Returns rows for programs and files with their versions and digests. Nodes with the same program
/// share a row.
fn programs(record: &Value) -> impl Iterator<Item = Vec<Cell>> {
    let mut rows: Vec<(String, &Value)> = Vec::new();
    for (name, tool) in record["programs"].as_object().into_iter().flatten() {
        let node = name.rsplit_once(" on ");
        let same = rows.iter_mut().find(|(other, found)| {
            *found == tool && node.is_some_and(|(own, _)| other.starts_with(&format!("{own} on ")))
        });
        match (same, node) {
            (Some((names, _)), Some((_, node))) => names.extend([", ", node]),
            _ => rows.push((name.clone(), tool)),
        }
    }
    let programs = rows.into_iter().map(|(name, tool)| {
        let details: Vec<&str> = [&tool["version"], &tool["path"], &tool["digest"]]
            .into_iter()
            .filter_map(Value::as_str)
            .filter(|word| !word.is_empty())
            .collect();
        vec![Cell::plain(name), Cell::plain(details.join(", "))]
    });
    let files = record["files"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, digest)| {
            vec![
                Cell::plain(name),
                Cell::plain(digest.as_str().unwrap_or_default()),
            ]
        });
    programs.chain(files)
}

/// Builds a table of the run's machine, time and system load from `run.json`. Simulations omit time
/// and load, so that identical runs produce identical pages.
fn provenance(record: &Value, is_simulated: bool) -> PageTable {
    let machine = &record["machine"];
    let mut rows = vec![
        ("longhaul", optional_text(&record["version"])),
        ("revision", optional_text(&record["revision"])),
        ("kernel", optional_text(&record["kernel"])),
        ("processor", optional_text(&machine["cpu"])),
        ("processors", optional_text(&machine["cpus"])),
    ];
    let guest = &record["virtual"];
    rows.extend([
        (
            "guest kernel (virtual time)",
            optional_text(&guest["kernel"]),
        ),
        (
            "guest kernel SHA-256",
            optional_text(&guest["kernelDigest"]),
        ),
        ("guest memory, MiB", optional_text(&guest["memoryMib"])),
        (
            "virtual time per system call, µs",
            scaled(&guest["syscallCostNs"], 1e-3, 1),
        ),
        (
            "virtual time per fsync, ms",
            scaled(&guest["fsyncCostNs"], 1e-6, 1),
        ),
    ]);
    if !is_simulated {
        let seconds = scaled(&record["seconds"], 1.0, 1);
        let noise = &record["hostNoise"];
        let steal = scaled(&noise["steal"], 100.0, 1);
        let parts = record["parts"]
            .as_array()
            .map(|parts| parts.len().to_string());
        rows.extend([
            ("partial runs (see run.json)", parts),
            ("started", optional_text(&record["started"])),
            ("duration", seconds.map(|seconds| format!("{seconds} s"))),
            (
                "1-minute load average at the end",
                scaled(&noise["load1"], 1.0, 2),
            ),
            (
                "CPU steal time",
                steal.map(|percent| format!("{percent} %")),
            ),
        ]);
    }
    let rows = rows
        .into_iter()
        .filter_map(|(name, value)| Some(vec![Cell::plain(name), Cell::plain(value?)]));
    table("Environment", &[], rows.chain(programs(record)).collect())
}

fn optional_text(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| plain_text(value))
}

fn scaled(value: &Value, factor: f64, decimals: usize) -> Option<String> {
    Some(number(value.as_f64()? * factor, decimals, false))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn identical_programs_share_one_row() {
        let record = json!({"programs": {
            "etcd on a": tool("3.4"),
            "etcd on b": tool("3.5"),
            "etcd on c": tool("3.4"),
            "etcdctl on a": tool("3.4"),
            "sh": tool("3.4"),
        }});
        let names: Vec<String> = programs(&record).map(|row| row[0].text.clone()).collect();
        assert_eq!(names, ["etcd on a, c", "etcd on b", "etcdctl on a", "sh"]);
    }

    fn tool(version: &str) -> Value {
        json!({"path": "/usr/bin/etcd", "digest": "", "version": version})
    }
}
