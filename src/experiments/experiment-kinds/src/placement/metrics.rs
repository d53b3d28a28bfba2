//! Computes the metrics and tables of a placement trial.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::metric_validity::{MetricValidity, Requirement};
use longhaul_experiment::result_table::{FullPrecision, ResultTable, TableRow};
use longhaul_experiment::trial_outcome::MetricUnit::{
    Count, Factor, KilobyteMilliseconds, Milliseconds, Share,
};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome};
use longhaul_network::intended::Regions;
use longhaul_policies::placement::{Evaluator, FALLBACK_NOTE, Loads, Placed, Placement, Problem};

use super::PlacementScenario;
use crate::drawn_order::OrderedProblem;

/// Metrics of trials whose services have traffic.
pub(crate) static METRICS: [MetricSpec; 10] = [
    KilobyteMilliseconds.less("cost", "traffic cost"),
    Factor.less("ratio", "cost as a multiple of the best known"),
    Share.less("missed", "share of possible cost savings missed"),
    TIME,
    PROCESSOR_TIME,
    Count.less("moves", "services that moved"),
    FEASIBLE,
    Share.less("busiest", "share of CPU requested on the busiest node"),
    NODES,
    Share.more("proven", "share of placements proven optimal"),
];

/// Metrics of trials with a group of identical services.
pub(crate) static ALIKE_METRICS: [MetricSpec; 9] = [
    TIME,
    PROCESSOR_TIME,
    Milliseconds.less("latency", "mean delay between services of the group"),
    Milliseconds.less("latencyMost", "longest delay between services of the group"),
    Share.more("cpuAllocated", "share of CPU requested on the nodes in use"),
    Share.more(
        "memoryAllocated",
        "share of memory requested on the nodes in use",
    ),
    NODES,
    Count.less("regions", "regions used"),
    FEASIBLE,
];

pub(super) fn validity(metric: &str) -> MetricValidity {
    // A cost has no finite ratio to a best cost of 0.
    if metric == "ratio" {
        return MetricValidity {
            absence: Some("infinite"),
            requirement: Some(Requirement::AllTrials),
        };
    }
    MetricValidity::requiring(match metric {
        "cost" | "latency" | "latencyMost" | "cpuAllocated" | "memoryAllocated" | "nodes"
        | "regions" | "moves" => Requirement::Feasible("feasible"),
        "missed" => Requirement::AllTrials,
        "processorTime" => Requirement::BuiltInPolicy,
        _ => return MetricValidity::ALWAYS,
    })
}

/// Time taken to compute the placement. It is measured by the wall clock, so it differs from run to
/// run.
pub(super) const TIME: MetricSpec = Milliseconds.less("time", "time to place all services");
pub(super) const PROCESSOR_TIME: MetricSpec =
    Milliseconds.less("processorTime", "CPU time to place all services");
const NODES: MetricSpec = Count.less("nodes", "nodes used");
const FEASIBLE: MetricSpec = Share.more(
    "feasible",
    "share of placements that exceed no node's capacity",
);

/// Index of the CPU in a placement problem's resource lists.
const CPU: usize = 0;
const MEMORY: usize = 1;

/// Computes the outcome of a placement.
pub(super) fn outcome(
    scenario: &PlacementScenario,
    groups: &Regions,
    problem: &Problem,
    ordered: &OrderedProblem,
    placed: &Placed,
    took: TrialClockReading,
) -> TrialOutcome {
    let evaluator = Evaluator::new(problem, placed.placement.clone());
    let valuation = evaluator.valuation();
    let loads = evaluator.loads();
    let counts = counts(problem, &placed.placement);
    let used: Vec<NodeIndex> = (0..counts.len()).filter(|node| counts[*node] > 0).collect();
    let homes: Vec<&str> = (0..)
        .zip(problem.hosts())
        .map(|(node, host)| region(groups, node, &host.name))
        .collect();
    let regions = regions(&homes, &counts);
    let mut metrics = vec![
        ("feasible", indicator(valuation.excess <= 1e-9)),
        ("nodes", used.len() as f64),
        ("regions", regions.rows.len() as f64),
    ];
    let mut tables = vec![
        nodes(problem, loads, &homes, &counts),
        regions,
        services(problem, &placed.placement),
    ];
    let shares = |resource| {
        used.iter()
            .map(move |node| share(problem, loads, *node, resource))
    };
    if scenario.is_alike() {
        let pairs = pairs(problem, &used, &counts);
        let max = pairs.last().map(|row| row.latency_ms);
        let mean = |resource| shares(resource).sum::<f64>() / used.len() as f64;
        metrics.extend([
            ("latency", mean_latency(&pairs)),
            ("latencyMost", max.unwrap_or(f64::NAN)),
            ("cpuAllocated", mean(CPU)),
            ("memoryAllocated", mean(MEMORY)),
        ]);
        tables.push(ResultTable::from_rows(pairs));
    } else {
        let begun = Evaluator::new(problem, ordered.start());
        metrics.extend([
            ("cost", valuation.traffic.as_kb_ms()),
            ("startCost", begun.valuation().traffic.as_kb_ms()),
            ("problem", f64::from(fingerprint(problem))),
            ("moves", valuation.moves as f64),
            ("busiest", shares(CPU).fold(0.0, f64::max)),
            ("proven", indicator(placed.proven)),
        ]);
    }
    // The wording is the same for all trials, so that reports can count it.
    let caveat = (placed.makeshift > 0).then(|| format!("Some {FALLBACK_NOTE}"));
    TrialOutcome {
        metrics: metrics
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        clocked: clocked(took),
        tables,
        caveats: caveat.into_iter().collect(),
        ..TrialOutcome::default()
    }
}

fn clocked(took: TrialClockReading) -> BTreeMap<String, f64> {
    BTreeMap::from([
        (TIME.name.to_string(), took.elapsed.as_millis_f64()),
        (
            PROCESSOR_TIME.name.to_string(),
            took.processor.as_millis_f64(),
        ),
    ])
}

fn indicator(condition: bool) -> f64 {
    f64::from(u8::from(condition))
}

/// Returns the number of services on each node.
fn counts(problem: &Problem, placement: &Placement) -> Vec<u64> {
    let mut counts = vec![0; problem.hosts().len()];
    placement.iter().for_each(|(_, node)| counts[node] += 1);
    counts
}

/// Returns a node's demand for a resource as a fraction of its capacity.
fn share(problem: &Problem, loads: &Loads, node: NodeIndex, resource: usize) -> f64 {
    loads.asked(node)[resource] as f64 / problem.hosts()[node].capacity[resource].max(1) as f64
}

/// A row of the table `nodes`: a node that has services.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct UsedNodeRow {
    node: String,
    region: String,
    services: u64,
    #[serde(with = "FullPrecision")]
    pub(super) cpu_share: f64,
    #[serde(with = "FullPrecision")]
    pub(super) memory_share: f64,
}

impl TableRow for UsedNodeRow {
    const TABLE: &'static str = "nodes";
}

fn nodes(problem: &Problem, loads: &Loads, homes: &[&str], counts: &[u64]) -> ResultTable {
    let used = counts.iter().enumerate().filter(|(_, count)| **count > 0);
    ResultTable::from_rows(used.map(|(node, count)| UsedNodeRow {
        node: problem.hosts()[node].name.to_string(),
        region: homes[node].to_owned(),
        services: *count,
        cpu_share: share(problem, loads, node, CPU),
        memory_share: share(problem, loads, node, MEMORY),
    }))
}

/// A row of the table `regions`: a region that has services.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct UsedRegionRow {
    pub(super) region: String,
    pub(super) services: u64,
}

impl TableRow for UsedRegionRow {
    const TABLE: &'static str = "regions";
}

/// Counts the services of each region. `homes` has the region of each node.
fn regions(homes: &[&str], counts: &[u64]) -> ResultTable {
    let mut sums: BTreeMap<(usize, &str), u64> = BTreeMap::new();
    for (region, count) in homes.iter().zip(counts).filter(|(_, count)| **count > 0) {
        // Sort by name length first, so that r2 comes before r10.
        *sums.entry((region.len(), region)).or_default() += count;
    }
    ResultTable::from_rows(
        sums.into_iter()
            .map(|((_, region), services)| UsedRegionRow {
                region: region.to_owned(),
                services,
            }),
    )
}

/// Returns the topology's first region that has the node, or else the part of a name such as
/// `r1-n1` before the node's number. Any other node is its own region.
fn region<'a>(groups: &'a Regions, node: NodeIndex, name: &'a NodeName) -> &'a str {
    let mut groups = groups.iter();
    if let Some((region, _)) = groups.find(|(_, members)| members.get(node) == Some(&true)) {
        return region;
    }
    match name.as_str().rsplit_once("-n") {
        Some((region, number)) if number.parse::<u32>().is_ok() => region,
        _ => name.as_str(),
    }
}

/// A row of the table `services`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct PlacedServiceRow {
    service: String,
    node: String,
}

impl TableRow for PlacedServiceRow {
    const TABLE: &'static str = "services";
}

fn services(problem: &Problem, placement: &Placement) -> ResultTable {
    ResultTable::from_rows(placement.iter().map(|(service, node)| PlacedServiceRow {
        service: problem.services()[service].name.clone(),
        node: problem.hosts()[node].name.to_string(),
    }))
}

/// A row of the `pairs` table: the number of ordered service pairs with this latency.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct PairLatencyRow {
    #[serde(with = "FullPrecision")]
    pub(super) latency_ms: f64,
    pub(super) pairs: u64,
}

impl TableRow for PairLatencyRow {
    const TABLE: &'static str = "pairs";
}

/// Counts the ordered pairs of services by latency.
fn pairs(problem: &Problem, used: &[NodeIndex], counts: &[u64]) -> Vec<PairLatencyRow> {
    let mut pairs: BTreeMap<u64, u64> = BTreeMap::new();
    let nodes = problem.hosts().len();
    for from in used {
        for to in used {
            let others = counts[*to] - u64::from(from == to);
            let delay = problem.draft().delays[from * nodes + to].as_nanos();
            if others > 0 {
                *pairs.entry(delay).or_default() += counts[*from] * others;
            }
        }
    }
    pairs
        .into_iter()
        .map(|(nanoseconds, pairs)| PairLatencyRow {
            latency_ms: nanoseconds as f64 / 1e6,
            pairs,
        })
        .collect()
}

fn mean_latency(pairs: &[PairLatencyRow]) -> f64 {
    let count: u64 = pairs.iter().map(|row| row.pairs).sum();
    pairs
        .iter()
        .map(|row| row.latency_ms * row.pairs as f64)
        .sum::<f64>()
        / count as f64
}

/// Hashes a problem, so that trials of equal problems can be compared across a sweep.
fn fingerprint(problem: &Problem) -> u32 {
    let draft = problem.draft();
    let mut hash = 0x811c_9dc5_u32;
    let mut feed = |number: u64| {
        for byte in number.to_le_bytes() {
            hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
    };
    draft.delays.iter().for_each(|delay| feed(delay.as_nanos()));
    draft
        .hosts
        .iter()
        .flat_map(|host| &host.capacity)
        .for_each(|capacity| feed(*capacity));
    for service in &draft.services {
        service.demand.iter().for_each(|demand| feed(*demand));
        feed(service.current.map_or(u64::MAX, |node| node as u64));
    }
    for edge in &draft.edges {
        feed(edge.from as u64);
        feed(edge.to as u64);
        feed(edge.request);
        feed(edge.response);
    }
    feed(draft.weights.request.to_bits());
    feed(draft.weights.response.to_bits());
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_comes_from_the_topology_or_the_name() {
        let groups = Regions::new(&["Paris"], &[0]);
        let names = ["Paris-1", "r12-n3", "eu-north-1-n10", "n3", "eu-north-1"];
        let names = names.map(|name| name.parse().expect("a name"));
        let regions = (0..)
            .zip(&names)
            .map(|(node, name)| region(&groups, node, name));
        assert_eq!(
            regions.collect::<Vec<_>>(),
            ["Paris", "r12", "eu-north-1", "n3", "eu-north-1"]
        );
    }
}
