//! `longhaul status`: shows the desired and actual state of every node, and their differences.

mod document;
mod links;
mod members;
mod report;
mod table;
mod text;

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use self::report::StatusReport;
use super::exit_codes::yes_or_no;
use super::hold;
use super::json_option::JsonOutputArgs;
use super::kube::KubeMatrixArgs;
use super::output_formatting::json_instead;
use super::testbed_selection::TestbedSelectionArgs;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::results;
use longhaul_kubernetes::TESTBED;
use longhaul_testbed::port::ConnectPurpose;

/// Show each node's delays, and any drift from the applied matrix.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul status
  longhaul status --name net --json
  longhaul status --hosts edge.yaml

Exit code: 0 every node has its intended delays, 1 some differ or their agents have exited, or a
program from the lab file has failed.")]
pub(super) struct StatusArgs {
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &StatusArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut selection = args.target.select(&KubeMatrixArgs::default())?;
    // Pods can move in a cluster that has no testbed to connect to.
    let activity = selection
        .cluster()
        .map_or_else(Vec::new, |cluster| cluster.activity());
    if !args.json.is_wanted() {
        output::print(out, results(activity.clone()))?;
    }

    // With `--json`, other testbeds report the connection error.
    if (!args.json.is_wanted() || selection.cluster().is_some())
        && let Some(report) = selection.kept_without_nodes()?
    {
        let document = || {
            let state = if report.is_success {
                "notes"
            } else {
                "problems"
            };
            json!({"testbed": TESTBED, "nodes": {}, "activity": activity, state: report.lines})
        };
        if !json_instead(&args.json, out, formats::STATUS, document)? {
            hold::print(&report, out)?;
        }
        return Ok(yes_or_no(report.is_success));
    }

    let mut testbed = match selection.connect_to_holder()? {
        Some(target) => target,
        None => args
            .target
            .connect_for(&*selection, ConnectPurpose::Inspect)?,
    };
    let report = StatusReport::read(&mut testbed, activity)?;

    if !json_instead(&args.json, out, formats::STATUS, || report.document())? {
        output::summarize(out, report.is_healthy(), report.messages())?;
    }
    Ok(yes_or_no(report.is_healthy()))
}
