//! [`InputKind`]: generates seeded input files of any size, and the commands that read them.

use std::fmt::Write as _;
use std::fs;

use clap::ValueEnum;
use longhaul_core::random::{ChaCha8Rng, RandomStreams, below};
use tempfile::TempDir;

/// A kind of file that grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum InputKind {
    /// A delay matrix as CSV
    Csv,
    /// A delay matrix as CSV, analysed with `matrix stats`
    Stats,
    /// A delay matrix as JSON
    Json,
    /// A GML graph with one edge per path
    Gml,
    /// A GraphML graph with one edge per path
    Graphml,
    /// A CSV list with one line per path
    Pairs,
    /// An impairment file with many per-path rules
    Rules,
    /// Nodes in regions, with delays between the regions
    Regions,
    /// A delay trace with a growing number of lines
    Trace,
    /// A delay trace with a growing number of nodes
    TraceNodes,
    /// A schedule of delay changes with a growing number of steps
    Schedule,
    /// An experiment plan with a growing number of sweep points
    Sweep,
    /// A growing number of services, which `place` assigns to 30 nodes
    Services,
}

/// Number of nodes in the generated rules, schedule, sweep and services inputs.
const NODES: usize = 30;
/// Number of lines in the generated trace that scales by node count.
const LINES: usize = 8_640;

impl InputKind {
    /// Returns the unit in which this input's size is measured.
    pub(super) fn size_unit(self) -> &'static str {
        match self {
            Self::Rules => "rules",
            Self::Trace => "lines",
            Self::Schedule => "steps",
            Self::Sweep => "points",
            Self::Services => "services",
            _ => "nodes",
        }
    }

    pub(super) fn sizes(self) -> [usize; 2] {
        match self {
            Self::Csv | Self::Json | Self::Regions => [950, 3_000],
            Self::Stats | Self::Gml | Self::Graphml | Self::Pairs => [300, 950],
            Self::Rules | Self::Schedule => [1_000, 10_000],
            Self::Trace => [8_640, 86_400],
            Self::TraceNodes => [30, 300],
            Self::Sweep => [300, 3_000],
            Self::Services => [27, 270],
        }
    }

    /// Returns the highest acceptable growth exponent: the exponent with which the file's content
    /// grows, plus a margin for noise.
    pub(super) fn max_exponent(self) -> f64 {
        match self {
            // For each path, the statistics visit the nodes near enough for a detour.
            Self::Stats => 2.7,
            Self::Csv | Self::Json | Self::Gml | Self::Graphml | Self::Pairs | Self::Regions => 2.3,
            _ => 1.3,
        }
    }

    /// Writes the files and returns the `longhaul` arguments that read them.
    pub(super) fn write(self, folder: &InputDir, size: usize) -> anyhow::Result<Vec<String>> {
        let mut rng = RandomStreams::new(1).stream("files", size as u64);
        let (name, text) = match self {
            Self::Csv | Self::Stats => ("m.csv", matrix(size, &mut rng)?),
            Self::Json => ("m.json", json(size, &mut rng)?),
            Self::Gml => ("m.gml", gml(size, &mut rng)?),
            Self::Graphml => ("m.graphml", graphml(size, &mut rng)?),
            Self::Pairs => ("pairs.csv", pairs(size, &mut rng)?),
            Self::Rules => ("rules.yaml", rules(size, &mut rng)?),
            Self::Regions => ("regions.yaml", regions(size)),
            Self::Trace => ("trace.csv", trace(size, 9, &mut rng)?),
            Self::TraceNodes => ("trace.csv", trace(LINES, size, &mut rng)?),
            Self::Schedule => ("schedule.yaml", schedule(size)?),
            Self::Sweep => ("plan.yaml", sweep(size)),
            Self::Services => ("traffic.csv", traffic(size, &mut rng)?),
        };
        let file = folder.put(name, &text)?;
        if matches!(
            self,
            Self::Rules | Self::Schedule | Self::Sweep | Self::Services
        ) {
            folder.put("nodes.csv", &matrix(NODES, &mut rng)?)?;
        }
        Ok(match self {
            Self::Stats => to_args(&["matrix", "stats", &file]),
            Self::Trace | Self::TraceNodes | Self::Schedule => {
                to_args(&["replay", "--dry-run", &file])
            }
            Self::Sweep => to_args(&["plan", "check", &file]),
            Self::Services => {
                let services = folder.put("services.yaml", &services(size, &mut rng)?)?;
                let nodes = folder.put("nodes.yaml", &capacities(size)?)?;
                let delays = folder.path("nodes.csv");
                to_args(&[
                    "place", "-t", &file, "-d", &delays, "-s", &services, "-n", &nodes,
                ])
            }
            _ => to_args(&["matrix", "check", &file]),
        })
    }
}

fn to_args(args: &[&str]) -> Vec<String> {
    args.iter().map(ToString::to_string).collect()
}

/// A temporary folder for the files of one input.
pub(super) struct InputDir(TempDir);

impl InputDir {
    pub(super) fn new() -> anyhow::Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn put(&self, name: &str, text: &str) -> anyhow::Result<String> {
        fs::write(self.0.path().join(name), text)?;
        Ok(self.path(name))
    }
}

type GeneratedText = Result<String, std::fmt::Error>;

/// Returns a random delay of 1 to 90 milliseconds.
fn delay(rng: &mut ChaCha8Rng) -> usize {
    1 + below(rng, 90)
}

/// Returns two distinct random node indices.
fn ends(nodes: usize, rng: &mut ChaCha8Rng) -> (usize, usize) {
    let from = below(rng, nodes);
    (from, (from + 1 + below(rng, nodes - 1)) % nodes)
}

fn paths(nodes: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..nodes)
        .flat_map(move |from| (0..nodes).map(move |to| (from, to)))
        .filter(|(from, to)| from != to)
}

/// Joins the node names `n0`, `n1`, … with `separator`.
fn names(nodes: impl Iterator<Item = usize>, separator: &str) -> String {
    let names: Vec<String> = nodes.map(|node| format!("n{node}")).collect();
    names.join(separator)
}

/// Returns a comma-separated row of random delays.
fn row(nodes: usize, from: usize, rng: &mut ChaCha8Rng) -> String {
    let cells: Vec<String> = (0..nodes)
        .map(|to| if from == to { 0 } else { delay(rng) })
        .map(|cell| cell.to_string())
        .collect();
    cells.join(",")
}

fn matrix(nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = format!(",{}\n", names(0..nodes, ","));
    for from in 0..nodes {
        writeln!(text, "n{from},{}", row(nodes, from, rng))?;
    }
    Ok(text)
}

fn json(nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = format!(
        "{{\"names\":[\"{}\"],\"delay_ms\":[",
        names(0..nodes, "\",\"")
    );
    for from in 0..nodes {
        let comma = if from > 0 { "," } else { "" };
        write!(text, "{comma}[{}]", row(nodes, from, rng))?;
    }
    Ok(text + "]}")
}

fn gml(nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "graph [\n  directed 1\n".to_owned();
    for node in 0..nodes {
        writeln!(text, "  node [ id {node} label \"n{node}\" ]")?;
    }
    for (from, to) in paths(nodes) {
        let delay = delay(rng);
        writeln!(
            text,
            "  edge [ source {from} target {to} delay_ms {delay} ]"
        )?;
    }
    Ok(text + "]\n")
}

fn graphml(nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text =
        "<graphml><key id=\"d\" for=\"edge\" attr.name=\"delay_ms\" attr.type=\"double\"/>\n\
                    <graph edgedefault=\"directed\">\n"
            .to_owned();
    for node in 0..nodes {
        writeln!(text, "<node id=\"n{node}\"/>")?;
    }
    for (from, to) in paths(nodes) {
        let delay = delay(rng);
        writeln!(
            text,
            "<edge source=\"n{from}\" target=\"n{to}\"><data key=\"d\">{delay}</data></edge>"
        )?;
    }
    Ok(text + "</graph></graphml>\n")
}

fn pairs(nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "from,to,delay\n".to_owned();
    for (from, to) in paths(nodes) {
        writeln!(text, "n{from},n{to},{}", delay(rng))?;
    }
    Ok(text)
}

fn rules(count: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "apiVersion: longhaul/v1\nmatrix: nodes.csv\npaths:\n".to_owned();
    for _ in 0..count {
        let (from, to) = ends(NODES, rng);
        let percent = 1 + below(rng, 9);
        writeln!(text, "  - {{from: n{from}, to: n{to}, loss: {percent}%}}")?;
    }
    Ok(text)
}

fn regions(nodes: usize) -> String {
    let half = nodes / 2;
    format!(
        "apiVersion: longhaul/v1\nregions:\n  eu: [{}]\n  us: [{}]\ndelays:\n  eu: {{eu: 5ms, us: 40ms}}\n  us: {{us: 5ms}}\n",
        names(0..half, ", "),
        names(half..nodes, ", ")
    )
}

fn trace(lines: usize, nodes: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "time,from,to,delay\n".to_owned();
    for second in 0..lines {
        let (from, to) = ends(nodes, rng);
        writeln!(text, "{second},n{from},n{to},{}", delay(rng))?;
    }
    Ok(text)
}

fn schedule(steps: usize) -> GeneratedText {
    let mut text = "apiVersion: longhaul/v1\ntimeline:\n".to_owned();
    for second in 0..steps {
        writeln!(text, "  - {{at: {second}s, matrix: nodes.csv}}")?;
    }
    Ok(text)
}

fn sweep(points: usize) -> String {
    let rates: Vec<String> = (1..=points).map(|rate| format!("{rate}/s")).collect();
    format!(
        "apiVersion: longhaul/v1
name: sweep
question: How long does checking take?
testbed: simulation
topologies: [{{name: nodes, matrix: nodes.csv}}]
strategies: [{{name: each in turn, policy: round-robin}}]
balancing:
  duration: 10s
  service: {{time: {{fixed: 5ms}}, cores: 1, discipline: fifo}}
  instances: {{kCenter: {{count: 3, first: random}}}}
  clients: {{each: 1, rate: 1/s, arrivals: poisson}}
  qos: {{within: 80ms, atLeast: 90%, window: 5s}}
sweep:
  - {{vary: balancing.clients.rate, over: [{}], label: rate}}
",
        rates.join(", ")
    )
}

/// Returns a traffic table in which each service is called by two services with lower indices.
fn traffic(services: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "from,to,request,response\n".to_owned();
    for service in 1..services {
        for _ in 0..2 {
            let caller = below(rng, service);
            let request = 100 + below(rng, 30_000);
            let response = 100 + below(rng, 30_000);
            writeln!(text, "s{caller},s{service},{request},{response}")?;
        }
    }
    Ok(text)
}

fn services(count: usize, rng: &mut ChaCha8Rng) -> GeneratedText {
    let mut text = "apiVersion: longhaul/v1\nrequests: {cpu: 100m}\nservices:\n".to_owned();
    for service in 0..count {
        let cpu = 50 + below(rng, 350);
        writeln!(text, "  s{service}: {{requests: {{cpu: {cpu}m}}}}")?;
    }
    Ok(text)
}

/// Returns a file of node capacities, sized so that services requesting 225 millicores each use two
/// thirds of the total.
fn capacities(services: usize) -> GeneratedText {
    let cpu = 1 + services * 338 / 1_000 / NODES;
    let mut text = "apiVersion: longhaul/v1\nnodes:\n".to_owned();
    for node in 0..NODES {
        writeln!(text, "  n{node}: {{capacity: {{cpu: {cpu}}}}}")?;
    }
    Ok(text)
}
