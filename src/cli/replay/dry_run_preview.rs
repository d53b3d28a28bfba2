//! `longhaul replay --dry-run`: shows what each step would change, without applying anything.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::ExitCode;

use anyhow::Context;

use super::ReplayArgs;
use super::change_report::{print_link_notes, report_first_changes, with_changes};
use longhaul_agent::protocol::RowDiff;
use longhaul_core::formats;
use longhaul_core::topology::Node;
use longhaul_core::units::Delay;
use longhaul_network::timeline::{Timeline, write_moment};
use longhaul_replay::loading::LoadedTimeline;
use longhaul_report::replay::{plan_details, plan_json};
use longhaul_report::replay::{plan_line, plan_table, plan_table_from};
use longhaul_shaping::{BackendChoice, Impairment, Row};
use longhaul_testbed::port::{ConnectPurpose, ConnectedTestbed, TestbedSelection};

/// Prints the timeline as its files define it, without a testbed.
pub(super) fn from_files(
    args: &ReplayArgs,
    loaded: LoadedTimeline,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let names = loaded.names();
    // Only a lab can change the links of an imported topology.
    let loaded = if loaded.changes_links() {
        loaded.expand_regions(|network, _| Ok(network.for_lab()))?
    } else {
        loaded
    };
    let timeline = loaded.timeline(&names, "the first matrix")?;
    print_link_notes(&timeline);
    write!(out, "{}", plan_table(&timeline))?;
    write!(out, "{}", plan_details(&timeline))?;
    writeln!(out, "{}", plan_line(&timeline))?;
    args.json.write(|| plan_json(&timeline))?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the changes that the timeline would make to a testbed. Fails if a node would reject the
/// replay.
pub(super) fn on_testbed(
    args: &ReplayArgs,
    selection: &dyn TestbedSelection,
    loaded: LoadedTimeline,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    loaded.check_length()?;
    let mut testbed = args.target.connect_for(selection, ConnectPurpose::Apply)?;
    let timeline = super::timeline_for(loaded, &testbed)?;
    let rules = testbed.rules()?;
    let choices = args
        .backend
        .backends()
        .choices_under(&testbed.scope(), &rules)?;
    let first = compare_steps(&mut testbed, &timeline, &choices)?;
    let changes = report_first_changes(&mut testbed, &timeline, &rules, true)?;
    let writes: usize = first.iter().map(|node| node.operations.len()).sum();
    write!(
        out,
        "{}",
        plan_table_from(&timeline, &in_force(testbed.nodes(), &first))
    )?;
    write!(out, "{}", plan_details(&timeline))?;
    writeln!(out, "{}", plan_line(&timeline))?;
    args.json
        .write(|| with_changes(formats::REPLAY_PLAN, plan_json(&timeline), &changes))?;
    writeln!(
        out,
        "dry run: step 1 would make {writes} updates to {testbed}"
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Has every node validate the first step and each step with a new kind of impairment. Returns the
/// comparison for the first step.
fn compare_steps(
    testbed: &mut ConnectedTestbed,
    timeline: &Timeline,
    choices: &[BackendChoice],
) -> anyhow::Result<Vec<RowDiff>> {
    let nodes = testbed.nodes().to_vec();
    let mut changes: Vec<_> = (0..nodes.len())
        .map(|from| timeline.row_changes(&nodes, from))
        .collect();
    let mut rows = vec![Row::default(); nodes.len()];
    let mut first = None;
    let mut seen = BTreeSet::new();
    let mut seen_downlinks = BTreeSet::new();
    for (index, step) in timeline.steps().iter().enumerate() {
        let due = changes.iter_mut().filter_map(Iterator::next);
        for (row, change) in rows.iter_mut().zip(due) {
            *row = change.on(row);
        }
        let beyond_delay = step
            .paths
            .values()
            .map(|impairment| impairment.with_delay(Delay::ZERO));
        // Traces can have hundreds of thousands of steps, so skip those that only change delays.
        let is_new = beyond_delay
            .filter(|impairment| seen.insert(impairment.clone()))
            .count()
            > 0;
        let downlinks = timeline.downlinks_at(index);
        let has_new_downlink = downlinks
            .filter(|link| seen_downlinks.insert(*link))
            .count()
            > 0;
        if !is_new && !has_new_downlink && index > 0 && !timeline.has_whole_networks() {
            continue;
        }
        let compared = testbed.testbed().compare(rows.clone(), choices);
        let compared =
            compared.with_context(|| format!("step {} at {}", index + 1, write_moment(step.at)))?;
        first.get_or_insert(compared);
    }
    Ok(first.unwrap_or_default())
}

/// Returns the impairments that currently apply to pings, in row-major order.
fn in_force(nodes: &[Node], diff: &[RowDiff]) -> Vec<Impairment> {
    diff.iter()
        .flat_map(|node| {
            nodes
                .iter()
                .map(move |to| ping_impairment(node.applied.as_ref(), to))
        })
        .collect()
}

fn ping_impairment(row: Option<&Row>, to: &Node) -> Impairment {
    row.zip(to.address(false))
        .map_or_else(Impairment::default, |(row, address)| row.pings_to(address))
}
