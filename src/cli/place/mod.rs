//! `longhaul place`: computes which node each service should run on.

mod application;
mod plot;
mod report;
mod solve;
mod time_report;
mod workload;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{ArgGroup, Args};

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::matrix::{SplitRtt, example_matrix, print_note};
use super::output_formatting;
use super::shared_args::read_text;
use super::shell_completion;
use super::workloads::{ObjectiveArgs, Options, Outputs, TrafficSourceArgs, run_place};
use longhaul_application::Application;
use longhaul_core::formats;
use longhaul_core::program::{YEAR, time};
use longhaul_core::storage;
use longhaul_core::text_decoding::decode;
use longhaul_core::units::Span;
use longhaul_experiment::traces_file::has_traces;
use longhaul_formats::describe_work_model;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::files::{Files, Source};
use longhaul_policies::placement::problem::Weights;
use longhaul_policies::placement::{Cost, Objective, Overload, Problem, explain, policies, start};

use report::PlacementReport;
pub(super) use solve::{parse_settings, placer};
use workload::WorkloadArgs;

const EDGES: &str = include_str!("../../../placements/social-network/edges.csv");
const NODES: &str = include_str!("../../../placements/social-network/nodes.yaml");
const SERVICES: &str = include_str!("../../../placements/social-network/services.yaml");
const CURRENT: &str = include_str!("../../../placements/social-network/current.yaml");

/// Compute which node each service should run on
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("priced").args(["from", "example"]).multiple(true)))]
#[command(group(ArgGroup::new("running").args(["from", "example", "kube", "context", "kubeconfig"]).multiple(true)))]
#[command(group(
    ArgGroup::new("cluster").args(["kube", "context", "kubeconfig"]).multiple(true).conflicts_with_all([
        "example", "services", "from", "program", "move_price", "overload_price", "weights", "output", "nodes",
    ])
))]
#[command(group(
    ArgGroup::new("observed")
        .args(["namespace", "prometheus", "source", "names", "over", "by", "pin", "save", "patch"])
        .args(["allow_trade_offs", "ignore_callers", "count_collectors"])
        .multiple(true)
        .requires("cluster")
))]
#[command(mut_arg("namespace", |arg| arg.short('n')))]
#[command(after_help = "\
Examples:
  longhaul place --example --explain
  longhaul place -t traffic.csv -m trade.csv -N nodes.yaml -s services.yaml
  longhaul place --example --plot placement.svg
  longhaul place --example --program python3 policies/place.py
  longhaul place --kube --namespace shop --pin front
  longhaul place --list

The cost of a placement, in KB·ms, is the sum over all pairs of services of request bytes × forward
delay and response bytes × return delay, each weighted 0.5. Capacities are hard limits unless
--overload-price is given.

If --traffic is an application with requests, `search` minimises its predicted mean response time
instead, unless there are weights or prices.

With --kube, the command recommends moves for the Deployments of a namespace, and changes nothing.
--traffic and --matrix then override the data observed in the cluster.

Exit code: 0 all services fit or --overload-price allows the excess, 1 some do not fit (the output
lists the missing resources) or --rate overloads a node or a service, 2 invalid input.")]
pub(super) struct PlaceArgs {
    /// Use the built-in example: 27 services on nine nodes
    #[arg(long, conflicts_with_all = ["traffic", "delays", "nodes", "services", "from"])]
    example: bool,
    /// Table of the bytes sent between services, with the columns from,to,request,response, or
    /// from,to,stress (the mean of request and response); or an application, as a service graph or
    /// as traces
    #[arg(long, short, value_name = "FILE", required_unless_present_any = ["list", "example", "cluster"])]
    traffic: Option<PathBuf>,
    /// Matrix of one-way delays between the nodes, in any supported format
    #[arg(long = "matrix", short = 'm', value_name = "MATRIX", required_unless_present_any = ["list", "example", "cluster"])]
    delays: Option<PathBuf>,
    #[command(flatten)]
    split: SplitRtt,
    /// File that lists the nodes, with their capacities and current usage
    #[arg(long = "capacities", short = 'N', value_name = "FILE", required_unless_present_any = ["list", "example", "cluster"])]
    nodes: Option<PathBuf>,
    /// File that lists the services, with their resource requests and allowed nodes; optional
    /// with an application
    #[arg(long, short, value_name = "FILE")]
    services: Option<PathBuf>,
    /// File with the current placement: the node that each service runs on now
    #[arg(long = "current", short = 'c', value_name = "FILE")]
    from: Option<PathBuf>,
    #[command(flatten)]
    workload: WorkloadArgs,
    /// Placement policy; see --list
    #[arg(long, value_name = "NAME", default_value = "search", add = shell_completion::placers())]
    policy: String,
    /// Use your own program as the policy, as in --program ./mine
    #[arg(long, num_args = 1.., value_name = "COMMAND", conflicts_with = "policy")]
    program: Vec<String>,
    /// Set a parameter of the policy, as in --set effort=500
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// List the policies with their parameters and exit
    #[arg(long)]
    list: bool,
    /// Maximum number of services to move
    #[arg(long, value_name = "COUNT", requires = "running")]
    max_moves: Option<usize>,
    /// Move a service only if that lowers the cost (traffic × delay) by this many KB·ms
    #[arg(long, value_name = "COST", default_value_t = 0.0, requires = "priced")]
    move_price: f64,
    /// Allow overloading nodes, and add this penalty to the cost for each core or GiB over capacity
    #[arg(long, value_name = "COST")]
    overload_price: Option<f64>,
    /// Weights of request bytes and response bytes in the placement cost
    #[arg(long, value_name = "REQUEST,RESPONSE", default_value = "0.5,0.5")]
    weights: String,
    /// Stop searching after this time, and use the best placement found [default: the policy
    /// decides when to stop]
    #[arg(long = "time-limit", value_name = "DURATION", value_parser = time(Span::ZERO, YEAR))]
    within: Option<Span>,
    /// Random seed; the same seed gives the same placement
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// For each service that stays on its node, explain why it is not moved
    #[arg(long)]
    explain: bool,
    /// Write the placement to this file, in the format of --current
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Draw the placement; the extension (.svg, .png, .pdf) selects the format
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    namespace: TrafficSourceArgs,
    #[command(flatten)]
    goal: ObjectiveArgs,
    /// Save the recommended moves, and the inputs that they were computed from, in a new directory
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Write the placement to a new directory as a Kustomize component with preferred affinities,
    /// which survives rollouts
    #[arg(long, value_name = "DIR", conflicts_with = "save")]
    patch: Option<PathBuf>,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &PlaceArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.list {
        for policy in policies() {
            output_formatting::policy(policy.name, policy.what, policy.parameters, out)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    if args.namespace.has_cluster() {
        if args.delays.is_none() {
            args.split.check_selection_used()?;
        }
        let options = Options {
            goal: &args.goal,
            policy: &args.policy,
            traffic: args.traffic.as_deref(),
            delays: args
                .delays
                .as_deref()
                .map(|file| args.split.load(file))
                .transpose()?,
            delays_file: args.delays.as_deref().zip(Some(&args.split)),
            placer: solve::placer(&args.policy, &args.set, args.seed)?,
            max_moves: args.max_moves,
            within: args.within,
            is_rollout: args.patch.is_some(),
        };
        let outputs = Outputs {
            explain: args.explain,
            save: args.save.as_deref(),
            patch: args.patch.as_deref(),
            plot: args.plot.as_deref(),
            json: &args.json,
        };
        return run_place(&args.namespace, options, &outputs, out);
    }
    let inputs = inputs(args)?;
    let problem = problem(args, &inputs)?;
    let report = PlacementReport {
        decision: solve::decide(args, &problem)?,
        problem: &problem,
        initial: start(&problem),
        is_estimate: inputs.application.is_some_and(|it| it.is_estimate),
    };
    if !output_formatting::json_instead(&args.json, out, formats::PLACE, || {
        report.document(args.explain)
    })? {
        out.write_all(report.text(args.explain).as_bytes())?;
    }
    if let Some(path) = &args.output {
        storage::write(path, report.file())?;
    }
    if let Some(path) = &args.plot {
        super::overwrite_protection::write_picture(path, &plot::svg(&report), 2.0)?;
    }
    let fits = explain::is_allowed(&problem, &report.decision.placed.placement);
    Ok(yes_or_no(fits && report.overload().is_none()))
}

/// The name and content of a file.
type NamedFile = (String, Vec<u8>);

/// The input files that describe a placement problem.
struct PlacementInputFiles {
    delays: DelayMatrix,
    traffic: NamedFile,
    nodes: NamedFile,
    services: NamedFile,
    current: Option<NamedFile>,
    /// The source of the traffic, if that is no table.
    application: Option<Application>,
}

/// Returns the built-in example, which is from TraDE.
fn example() -> anyhow::Result<PlacementInputFiles> {
    Ok(PlacementInputFiles {
        delays: example_matrix()?,
        traffic: embedded("traffic.csv", EDGES),
        nodes: embedded("nodes.yaml", NODES),
        services: embedded("services.yaml", SERVICES),
        current: Some(embedded("current.yaml", CURRENT)),
        application: None,
    })
}

fn embedded(name: &str, text: &str) -> NamedFile {
    (name.to_owned(), text.as_bytes().to_vec())
}

fn inputs(args: &PlaceArgs) -> anyhow::Result<PlacementInputFiles> {
    if args.example {
        let flags = args.split.as_flags();
        if !flags.is_empty() {
            print_note(&format!(
                "these options have no effect with --example:{flags}"
            ));
        }
        return example();
    }
    let (Some(path), Some(delays), Some(nodes)) = (&args.traffic, &args.delays, &args.nodes) else {
        anyhow::bail!("--traffic, --matrix and --capacities are required");
    };
    let delays = args.split.load(delays)?;
    let (table, application) = traffic(args, path)?;
    args.split.sheet.check_used()?;

    let traffic = named(path, table)?;
    let nodes = read(nodes)?;
    let services = match (&args.services, &application) {
        (Some(file), _) => read(file)?,
        (None, Some(application)) => named(path, application::services_file(application))?,
        (None, None) => anyhow::bail!("--services is required with a table of traffic; add it"),
    };
    Ok(PlacementInputFiles {
        delays,
        traffic,
        nodes,
        services,
        current: args.from.as_deref().map(read).transpose()?,
        application,
    })
}

/// Reads `--traffic`, and returns a table, or an empty table and an application.
fn traffic(args: &PlaceArgs, path: &Path) -> anyhow::Result<(String, Option<Application>)> {
    let application = if has_traces(path) {
        application::from_traces(path)?
    } else {
        let text = decode(&args.split.sheet.read_companion(path)?)?.into_owned();
        if !application::is_graph(&text) {
            return Ok((text, None));
        }
        Application::parse(&path.display().to_string(), text.as_bytes())?
    };
    Ok((application::NO_TRAFFIC.to_owned(), Some(application)))
}

fn read(path: &Path) -> anyhow::Result<NamedFile> {
    named(path, read_text(path)?)
}

fn named(path: &Path, text: String) -> anyhow::Result<NamedFile> {
    if let Some(what) = describe_work_model(&text) {
        anyhow::bail!("{}: the file is {what}", path.display());
    }
    Ok((path.display().to_string(), text.into_bytes()))
}

fn problem(args: &PlaceArgs, inputs: &PlacementInputFiles) -> anyhow::Result<Problem> {
    let (mut draft, notes) = Files {
        traffic: source(&inputs.traffic),
        nodes: source(&inputs.nodes),
        services: source(&inputs.services),
        current: inputs.current.as_ref().map(source),
    }
    .draft_with_notes(&inputs.delays)?;
    for note in notes {
        print_note(&note);
    }
    let application = inputs.application.as_ref();
    let indices = application.map(|application| application::apply(application, &mut draft));
    let indices = indices.transpose()?;
    let workload = args
        .workload
        .workload(application.zip(indices.as_deref()), &draft)?;
    draft.weights = weights(&args.weights)?;
    draft.objective = Objective {
        overload: args.overload_price.map_or(Overload::Forbidden, |price| {
            Overload::Priced(Cost::from_kb_ms(price))
        }),
        move_price: Cost::from_kb_ms(args.move_price),
        max_moves: args.max_moves,
    };
    let problem = Problem::new(draft)?;
    Ok(match workload {
        Some(workload) => problem.with_workload(workload),
        None => problem,
    })
}

fn source((name, bytes): &NamedFile) -> Source<'_> {
    Source { name, bytes }
}

fn weights(text: &str) -> anyhow::Result<Weights> {
    parse_weights(text).with_context(|| {
        format!("--weights {text}: expected two non-negative numbers, such as 0.5,0.5")
    })
}

fn parse_weights(text: &str) -> Option<Weights> {
    let (request, response) = text.split_once(',')?;
    Some(Weights {
        request: parse_weight(request)?,
        response: parse_weight(response)?,
    })
}

fn parse_weight(text: &str) -> Option<f64> {
    text.trim()
        .parse()
        .ok()
        .filter(|weight| (0.0..1e6).contains(weight))
}
