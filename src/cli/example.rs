//! `longhaul example`: writes the files that the examples in the help and the manual use.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};

use super::paper_example::{PLAN, PaperExample};
use super::schema::SchemaKind;
use longhaul_console::output;
use longhaul_core::message::{Message, Role};
use longhaul_core::remedy;
use longhaul_core::sanitize::shown_path;
use longhaul_core::shell_quoting::quoted;
use longhaul_core::storage;
use longhaul_experiment_kinds::KINDS;

/// Write the example input files to a directory.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul example .          # into the current directory
  longhaul example first && cd first && longhaul verify net.csv

The examples in the help name these files. Edit them or replace them with your own. If a file
already exists with other content, nothing is written.

Exit code: 0 success, 2 the files could not be written.")]
pub(super) struct ExampleArgs {
    /// Output directory; created if missing
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// An embedded example file and its description.
struct ExampleFile<'a> {
    path: &'static str,
    purpose: &'static str,
    text: &'a str,
}

/// Embeds a file from `examples/first/`, or from the given path in the repository.
macro_rules! file {
    ($path:literal, $purpose:literal) => {
        file!($path, $purpose, "examples/first/", $path)
    };
    ($path:literal, $purpose:literal, $($source:literal),+) => {
        ExampleFile {
            path: $path,
            purpose: $purpose,
            text: include_str!(concat!("../../", $($source),+)),
        }
    };
}

const FILES: [ExampleFile; 35] = [
    file!("net.csv", "delay matrix of four cities"),
    file!("light.csv", "delays between these cities on a quiet day"),
    file!("heavy.csv", "delays between these cities on a busy day"),
    file!("rtts.csv", "round-trip times between the cities"),
    file!("loss.csv", "packet loss between the cities"),
    file!("rate.csv", "bandwidth between the cities"),
    file!(
        "net.yaml",
        "impairment file: jitter, loss, rate, per-port rules"
    ),
    file!("lab.yaml", "lab file: servers on the nodes"),
    file!("day.yaml", "schedule: a sequence of matrices"),
    file!("trace.csv", "trace: changes to individual paths over time"),
    file!(
        "trade.csv",
        "delay matrix of nine nodes, from the TraDE paper",
        "matrices/trade.csv"
    ),
    file!(
        "trade-heavy.csv",
        "the same nine nodes with longer delays",
        "matrices/trade-heavy.csv"
    ),
    file!(
        "edge.yaml",
        "inventory of ssh hosts; replace them with your own"
    ),
    file!(
        "compose.yaml",
        "Compose file: two containers in two regions"
    ),
    file!("regions.csv", "delays between these regions"),
    file!("formats/cities.csv", "cities with their coordinates"),
    file!(
        "formats/pairs.csv",
        "round-trip times for some pairs of nodes"
    ),
    file!(
        "formats/cloud.csv",
        "incomplete latency table of cloud regions"
    ),
    file!("formats/graph.gml", "network graph in GML"),
    file!("formats/ping.log", "output of ping"),
    file!("formats/a.json", "tcconfig rules of host a"),
    file!("formats/b.json", "tcconfig rules of host b"),
    file!(
        "traffic.csv",
        "traffic between 27 services",
        "placements/social-network/edges.csv"
    ),
    file!(
        "nodes.yaml",
        "capacities of the nodes of trade.csv",
        "placements/social-network/nodes.yaml"
    ),
    file!(
        "services.yaml",
        "resource requests of the services",
        "placements/social-network/services.yaml"
    ),
    file!(
        "current.yaml",
        "current placement of the services",
        "placements/social-network/current.yaml"
    ),
    file!("policies/mine.py", "custom balancing policy"),
    file!("policies/place.py", "custom placement policy"),
    file!("policies/talk.txt", "recorded queries for testing a policy"),
    file!("servers/shop.yaml", "application of two services"),
    file!(
        "servers/proxy.yaml",
        "proxy configuration for these services"
    ),
    file!("servers/instances.yaml", "instances of these services"),
    file!("servers/requests.csv", "requests to replay"),
    file!("servers/manager.yaml", "configuration of a domain manager"),
    file!(
        "servers/domains.yaml",
        "application whose services span three domains",
        "graphs/dreams-10.yaml"
    ),
];

/// The files that are listed without `-v`: one of each main kind.
const FIRST_FILES: [&str; 8] = [
    "net.csv",
    "net.yaml",
    "lab.yaml",
    "day.yaml",
    "edge.yaml",
    "compose.yaml",
    "week.csv",
    "plan.yaml",
];

/// The kind of experiment whose starter plan is written to `plan.yaml`.
const PLAN_KIND: &str = "balancing";

pub(super) fn run(args: &ExampleArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let recording = longhaul_verify::recording::example_recording();
    let files = files(&recording);
    let mut texts: BTreeMap<String, &str> = files
        .iter()
        .map(|file| (file.path.to_owned(), file.text))
        .collect();
    for paper in PaperExample::value_variants() {
        for &(name, text) in paper.files() {
            texts.insert(format!("{}/{name}", paper.name()), text);
        }
    }
    for kind in SchemaKind::value_variants() {
        let schema = kind.file();
        texts.insert(schema.path.to_owned(), schema.text);
    }
    for (name, text) in &texts {
        check(&args.folder.join(name), &schema_line(name), text)?;
    }
    for (name, text) in texts {
        let path = args.folder.join(&name);
        let text = schema_line(&name) + text;
        let folder = path.parent().unwrap_or(&args.folder);
        fs::create_dir_all(folder)
            .map_err(remedy::writing)
            .with_context(|| format!("cannot create the folder {}", shown_path(folder)))?;
        storage::write(&path, text.as_str())?;
    }
    output::print(out, listing(&files, &args.folder))?;
    Ok(ExitCode::SUCCESS)
}

/// Describes the files, and the first command to try.
fn listing(files: &[ExampleFile], folder: &Path) -> Vec<Message> {
    let mut messages: Vec<_> = files
        .iter()
        .map(|file| entry(file.path, file.purpose))
        .collect();
    for paper in PaperExample::value_variants() {
        let name = paper.name();
        messages.push(entry(
            &format!("{name}/{PLAN}"),
            &format!("plan of `run --example {name}`, with its inputs"),
        ));
    }
    messages.push(entry(
        "schemas/",
        "JSON Schemas, with which editors complete fields",
    ));
    if !output::is_verbose() {
        messages.push(Message::result(format!(
            "and {} more, which -v lists",
            messages.len() - FIRST_FILES.len()
        )));
    }

    let enter = if folder == Path::new(".") {
        String::new()
    } else {
        format!("cd {} && ", quoted(&folder.to_string_lossy()))
    };
    messages.push(Message::pointer(format!(
        "\ntry: {enter}longhaul verify net.csv"
    )));
    messages
}

fn entry(path: &str, purpose: &str) -> Message {
    let role = if FIRST_FILES.contains(&path) {
        Role::Result
    } else {
        Role::Detail
    };
    let width = if output::is_verbose() { 24 } else { 13 };
    Message::new(role, format!("{path:<width$} {purpose}"))
}

fn files(recording: &str) -> Vec<ExampleFile<'_>> {
    let mut files = Vec::from(FILES);
    files.push(ExampleFile {
        path: "week.csv",
        purpose: "recording of a made-up week, for `longhaul report`",
        text: recording,
    });
    let plan = KINDS.iter().find(|kind| kind.name() == PLAN_KIND);
    files.extend(plan.map(|plan| ExampleFile {
        path: "plan.yaml",
        purpose: "experiment plan",
        text: plan.template(),
    }));
    // List top-level files first.
    files.sort_by_key(|file| file.path.contains('/'));
    files
}

/// Returns the line that points editors to the schema of an example file, or an empty string.
fn schema_line(path: &str) -> String {
    // The inputs of the papers' plans get none, as `--resume` compares them with the built-in ones.
    let kind = match path.rsplit('/').next() {
        Some(PLAN) => SchemaKind::Plan,
        Some("net.yaml") => SchemaKind::Impairments,
        Some("lab.yaml") => SchemaKind::Lab,
        Some("day.yaml") => SchemaKind::Schedule,
        Some("edge.yaml") => SchemaKind::Inventory,
        Some("domains.yaml") => SchemaKind::Domains,
        _ => return String::new(),
    };
    let up = "../".repeat(path.matches('/').count());
    format!("# yaml-language-server: $schema={up}{}\n", kind.file().path)
}

/// Fails if `path` exists with content other than `text`, with or without `first_line`.
fn check(path: &Path, first_line: &str, text: &str) -> anyhow::Result<()> {
    let existing = match fs::read(path) {
        Ok(existing) => existing,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error).with_context(|| shown_path(path)),
    };
    let rest = existing.strip_prefix(first_line.as_bytes());
    ensure!(
        rest.unwrap_or(&existing) == text.as_bytes(),
        "{} already exists with other content; name a new folder",
        shown_path(path)
    );
    Ok(())
}
