//! `longhaul doctor --hosts`: prints how far each host is ready for a change.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::output_formatting::{self, json_instead};
use longhaul_agent_client::checkup::{self, HostCheckup};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_experiment::plural::counted;
use longhaul_hosts::InventorySelection;
use longhaul_testbed::phrases::first_items;

pub(super) fn run(
    selection: &InventorySelection,
    json: &JsonOutputArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let checkup = checkup::run(&selection.inventory, &selection.shell(), selection.push)?;
    anyhow::ensure!(
        !checkup.hosts.is_empty(),
        "the inventory has only addresses, so there is no host to log in to"
    );

    let mut problems: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for host in &checkup.hosts {
        if let Some(problem) = &host.problem {
            problems.entry(problem).or_default().push(host.name.clone());
        }
    }
    let is_ready = problems.is_empty() && checkup.obstacle.is_none();
    if json_instead(json, out, formats::DOCTOR_HOSTS, || {
        serde_json::json!(checkup)
    })? {
        return Ok(yes_or_no(is_ready));
    }

    let hosts = counted(checkup.hosts.len(), "host");
    let failed: usize = problems.values().map(Vec::len).sum();
    let mut messages = vec![Message::result(table(&checkup.hosts))];
    messages.extend(checkup.warnings.clone());
    for (problem, names) in problems {
        messages.push(Message::failure(format!(
            "{}: {}",
            first_items(names),
            OneLine(problem)
        )));
    }
    let verdict = match &checkup.obstacle {
        Some(obstacle) => format!("FAIL: {obstacle}"),
        None if is_ready => format!("PASS: {hosts} can be delayed and measured"),
        None => format!("FAIL on {failed} of {hosts}"),
    };
    let testbed = &selection.inventory.testbed;
    messages.push(Message::verdict(format!(
        "{verdict}; on testbed `{testbed}`"
    )));
    output::summarize(out, is_ready, messages)?;
    Ok(yes_or_no(is_ready))
}

fn table(hosts: &[HostCheckup]) -> String {
    let mut table = output_formatting::table([
        "HOST", "LOGIN", "RIGHTS", "CPU", "AGENT", "BACKEND", "PEERS",
    ]);
    for host in hosts {
        let answering = host.peers.values().filter(|answers| **answers).count();
        let cells = [
            Some(host.name.clone()),
            host.user.clone(),
            host.rights.map(str::to_owned),
            host.machine.clone(),
            host.agent.clone(),
            host.backend.map(|backend| backend.to_string()),
            (!host.peers.is_empty()).then(|| format!("{answering} of {} answer", host.peers.len())),
        ];
        table.add_row(cells.map(|cell| OneLine(cell.as_deref().unwrap_or("-")).to_string()));
    }
    output_formatting::fitted(table)
}
