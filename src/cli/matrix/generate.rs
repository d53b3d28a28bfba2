//! `longhaul matrix generate`: matrices from formulas, from city lists and from lists of pairs.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::SplitRtt;
use super::input_notes::{noted, print_note};
use super::input_options::shown;
use super::output_options::MatrixOutputArgs;
use super::worksheet_option::SheetArg;
use longhaul_core::units::{Delay, Rtt};
use longhaul_formats::generate::{Cities, Random, Regions, Spread, parse_cities, parse_pairs};
use longhaul_matrix::DelayMatrix;

/// Generate a matrix from a model or from partial data
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix generate random --nodes 9 --base 5ms --addition 50ms --seed 7
  longhaul matrix generate regions --regions 4 --nodes 20 --output large.csv
  longhaul matrix generate cities formats/cities.csv
  longhaul matrix generate pairs formats/pairs.csv --split-rtt halves
  longhaul matrix generate table formats/cloud.csv --split-rtt halves

The same parameters and seed always give the same file. Its `# source:` line records the command
that reproduces it.")]
pub(super) struct GenerateArgs {
    #[command(subcommand)]
    generator: GeneratorCommand,
}

#[derive(Debug, Clone, Subcommand)]
enum GeneratorCommand {
    Random(RandomArgs),
    Regions(RegionsArgs),
    Cities(CitiesArgs),
    Pairs(PairsArgs),
    Table(TableArgs),
}

/// Generate random delays that are longer between nodes farther apart in the node list
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
The delay from node i to node j of n is floor((base + U(0, addition) · |i − j| / n) · U(0.5, 1.5))
milliseconds, where U is a uniform random number. The TraDE paper uses (base, addition) = (5, 20)
light, (5, 50) mid and (5, 100) heavy.

Example:
  longhaul matrix generate random --nodes 20 --addition 100ms --seed 3")]
struct RandomArgs {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 9)]
    nodes: usize,
    /// Delay of every path, before a random factor from 0.5 to 1.5
    #[arg(long, value_name = "DELAY", default_value = "5ms")]
    base: Delay,
    /// Upper limit of the random delay added to --base; nodes close in the node list get less
    #[arg(long, value_name = "DELAY", default_value = "50ms")]
    addition: Delay,
    /// Random seed
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

/// Generate delays for equally sized regions arranged in a line
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Delays are one-way. The defaults give 0.7 ms within a region, then 3, 5, 7, 9 … ms
to the regions farther along the line.

Example:
  longhaul matrix generate regions --regions 3 --nodes 5 --adjacent 10ms")]
struct RegionsArgs {
    /// Number of regions
    #[arg(long, value_name = "N", default_value_t = 4)]
    regions: usize,
    /// Number of nodes in each region
    #[arg(long, value_name = "N", default_value_t = 20)]
    nodes: usize,
    /// One-way delay between nodes in the same region
    #[arg(long = "local-delay", value_name = "DELAY", default_value = "0.7ms")]
    within: Delay,
    /// One-way delay between neighbouring regions
    #[arg(long, value_name = "DELAY", default_value = "3ms")]
    adjacent: Delay,
    /// Delay added for each region that lies between sender and receiver
    #[arg(long, value_name = "DELAY", default_value = "2ms")]
    step: Delay,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

/// Derive delays from the great-circle distances between cities
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
The list is CSV, with one `name,latitude,longitude` line per city, in decimal degrees. Each pair has
RTT = max(floor, base + per-km · distance + N(0, noise)), rounded to 0.01 ms. Each direction gets
half of it.

Example:
  longhaul matrix generate cities formats/cities.csv --noise 2ms")]
struct CitiesArgs {
    /// CSV or Excel file that lists cities with their coordinates
    #[arg(value_name = "CITIES")]
    cities: PathBuf,
    /// Round-trip time at zero distance
    #[arg(long, value_name = "RTT", default_value = "3.956ms")]
    base: Rtt,
    /// Round-trip time added per kilometre
    #[arg(long, value_name = "RTT", default_value = "19.83us")]
    per_km: Rtt,
    /// Minimum round-trip time
    #[arg(long, value_name = "RTT", default_value = "1ms")]
    floor: Rtt,
    /// Standard deviation of the noise added to the round-trip time
    #[arg(long, value_name = "RTT", default_value = "0ms")]
    noise: Rtt,
    /// Random seed for the noise
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    #[command(flatten)]
    sheet: SheetArg,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

/// Complete a partial list of delays by using shortest paths
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
The list is CSV, with one `from,to,there` or `from,to,there,back` line per pair. It may have the
same `#` metadata lines as a matrix.

Example:
  longhaul matrix generate pairs formats/pairs.csv --split-rtt halves")]
struct PairsArgs {
    /// CSV, Excel or JSON file that lists node pairs with their delays
    #[arg(value_name = "PAIRS")]
    pairs: PathBuf,
    #[command(flatten)]
    split: SplitRtt,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

/// Generate a node-to-node matrix from a table of delays between regions
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
The table is read as by `longhaul matrix convert --from table`. The delay between two nodes is the
delay between their regions.

Example:
  longhaul matrix generate table formats/cloud.csv --split-rtt halves")]
// A recording is not a table of regions.
#[command(mut_arg("since", |arg| arg.hide(true)))]
#[command(mut_arg("until", |arg| arg.hide(true)))]
#[command(mut_arg("path", |arg| arg.hide(true)))]
struct TableArgs {
    /// Table of the delays between regions
    #[arg(value_name = "TABLE")]
    table: PathBuf,
    /// Number of nodes in each region
    #[arg(long, value_name = "N", default_value_t = 1)]
    nodes: usize,
    /// File of `name,region` lines that lists the nodes, instead of --nodes
    #[arg(long, value_name = "FILE", conflicts_with = "nodes")]
    members: Option<PathBuf>,
    /// One-way delay between nodes in the same region [default: from the table]
    #[arg(long = "local-delay", value_name = "DELAY")]
    within: Option<Delay>,
    #[command(flatten)]
    split: SplitRtt,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

pub(super) fn run(args: GenerateArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let (matrix, output) = match args.generator {
        GeneratorCommand::Random(args) => (random(&args)?, args.target),
        GeneratorCommand::Regions(args) => (regions(&args)?, args.target),
        GeneratorCommand::Cities(args) => (cities(&args)?, args.target),
        GeneratorCommand::Pairs(args) => (pairs(&args)?, args.target),
        GeneratorCommand::Table(args) => (table(&args)?, args.target),
    };
    output.note_unused_addresses();
    let written = output.write(&matrix, out);
    // Notes come last, where a large matrix does not push them off the screen.
    noted(matrix, |matrix| matrix);
    written?;
    Ok(ExitCode::SUCCESS)
}

fn random(args: &RandomArgs) -> anyhow::Result<DelayMatrix> {
    let &RandomArgs {
        nodes,
        base,
        addition,
        seed,
        ..
    } = args;
    let matrix = Random {
        nodes,
        base,
        addition,
        seed,
    }
    .generate()?;
    let command =
        format!("random --nodes {nodes} --base {base} --addition {addition} --seed {seed}");
    Ok(with_source(matrix, &command))
}

fn regions(args: &RegionsArgs) -> anyhow::Result<DelayMatrix> {
    let &RegionsArgs {
        regions,
        nodes,
        within,
        adjacent,
        step,
        ..
    } = args;
    let matrix = Regions {
        regions,
        nodes_each: nodes,
        within,
        adjacent,
        step,
    }
    .generate()?;
    let command = format!(
        "regions --regions {regions} --nodes {nodes} --local-delay {within} --adjacent {adjacent} \
         --step {step}"
    );
    Ok(with_source(matrix, &command))
}

fn cities(args: &CitiesArgs) -> anyhow::Result<DelayMatrix> {
    let &CitiesArgs {
        base,
        per_km,
        floor,
        noise,
        seed,
        ..
    } = args;
    let bytes = args.sheet.read_matrix(&args.cities)?;
    args.sheet.check_used()?;
    let (list, note) = parse_cities(&shown(&args.cities), &bytes)?;
    let mut matrix = Cities {
        cities: &list,
        base,
        per_km,
        floor,
        noise,
        seed,
    }
    .generate()?;
    if let Some(note) = note {
        matrix.remark(note);
    }
    matrix.metadata.comments.push(format!(
        "a model, not a measurement: each way is half of the round trip {base} + {per_km} for each km of great circle"
    ));
    let mut command = format!(
        "cities {}{} --base {base} --per-km {per_km} --floor {floor}",
        quoted(&args.cities),
        args.sheet.as_flag()
    );
    if noise > Rtt::ZERO {
        command = format!("{command} --noise {noise} --seed {seed}");
    }
    Ok(with_source(matrix, &command))
}

fn pairs(args: &PairsArgs) -> anyhow::Result<DelayMatrix> {
    let bytes = args.split.read_file(&args.pairs)?;
    args.split.check_used()?;
    let list = parse_pairs(&shown(&args.pairs), &bytes, args.split.options())?;
    let command = format!("pairs {}{}", quoted(&args.pairs), args.split.as_flags());
    Ok(with_source(list.generate()?, &command))
}

fn table(args: &TableArgs) -> anyhow::Result<DelayMatrix> {
    let TableArgs {
        table: path,
        nodes,
        members,
        within,
        split,
        ..
    } = args;
    let table = split.region_table(path)?;
    let (spread, which) = match members {
        Some(file) => {
            let name = file.display().to_string();
            let bytes = split.sheet.read_companion(file)?;
            let (spread, note) = Spread::listed(&table, &name, &bytes, *within)?;
            if let Some(note) = note {
                print_note(&format!("{name}: {note}"));
            }
            (spread, format!("--members {}", quoted(file)))
        }
        None => (
            Spread::evenly(&table, *nodes, *within)?,
            format!("--nodes {nodes}"),
        ),
    };
    split.check_used()?;
    let within = within.map_or(String::new(), |within| format!(" --local-delay {within}"));
    let command = format!("table {}{} {which}{within}", quoted(path), split.as_flags());
    Ok(with_source(spread.generate()?, &command))
}

/// Records the generating command as the matrix's source. A previous source becomes a comment.
fn with_source(mut matrix: DelayMatrix, command: &str) -> DelayMatrix {
    if let Some(source) = matrix.metadata.source.take() {
        matrix
            .metadata
            .comments
            .insert(0, format!("values: {source}"));
    }
    matrix.metadata.source = Some(format!("longhaul matrix generate {command}"));
    matrix
}

/// Quotes a path for a shell, if necessary.
fn quoted(path: &Path) -> String {
    longhaul_core::shell_quoting::quoted(&path.to_string_lossy())
}
