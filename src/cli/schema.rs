//! `longhaul schema`: prints the JSON Schemas that `schemas/update` generates.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

/// Print the JSON Schema of a kind of file, for editors.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  longhaul schema plan > plan.schema.json

An editor with the YAML language server then completes and explains the fields of a file that starts
with the line `# yaml-language-server: $schema=plan.schema.json`.")]
pub(super) struct SchemaArgs {
    /// Kind of file
    kind: SchemaKind,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum SchemaKind {
    /// Experiment plan
    Plan,
    /// Impairment file
    Impairments,
    /// Impairment file with programs; the same schema
    Lab,
    /// Sequence of matrices to replay
    Schedule,
    /// Inventory of hosts
    Inventory,
    /// Services with their domains and affinities
    Domains,
}

/// An embedded schema. It has the same path in the repository and among the example files.
pub(super) struct SchemaFile {
    pub(super) path: &'static str,
    pub(super) text: &'static str,
}

macro_rules! embed {
    ($path:literal) => {
        SchemaFile {
            path: $path,
            text: include_str!(concat!("../../", $path)),
        }
    };
}

impl SchemaKind {
    pub(super) fn file(self) -> SchemaFile {
        match self {
            Self::Plan => embed!("schemas/plan.json"),
            Self::Impairments | Self::Lab => embed!("schemas/impairments.json"),
            Self::Schedule => embed!("schemas/schedule.json"),
            Self::Inventory => embed!("schemas/inventory.json"),
            Self::Domains => embed!("schemas/domains.json"),
        }
    }
}

pub(super) fn run(args: &SchemaArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    out.write_all(args.kind.file().text.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}
