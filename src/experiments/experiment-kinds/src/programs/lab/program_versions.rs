//! Records the versions of installed programs. Each is queried once per run. The query runs on a
//! node, so that it cannot leave processes behind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Instant;

use anyhow::Context;

use super::environment::TrialEnvironment;
use super::running_program::{RunningProgram, TICK};
use crate::programs::ProgramsScenario;
use crate::programs::node_command::{CommandLine, NodeCommand};
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::{VERSION_TIMEOUT, version_in};
use longhaul_experiment::run::InputDigests;
use longhaul_netns::program::ResourceLimits;

/// Records the `--version` output of programs in the run directory, unless it is already there.
///
/// Remote programs are located first and must be the same as when the run began.
pub(super) fn note(
    plan: &ProgramsScenario,
    lab: &LabTrial,
    environment: &TrialEnvironment,
) -> anyhow::Result<()> {
    let run = lab.folder().parent().context("find the run directory")?;
    let recorded = InputDigests::read_in(run)?;
    if recorded.is_none() && environment.remote.is_none() {
        return Ok(());
    }
    let mut inputs = recorded.unwrap_or_default();
    let nodes = find_remote(plan, environment, run, &mut inputs)?;
    let unknown = inputs
        .programs
        .iter_mut()
        .enumerate()
        .filter(|(_, (_, tool))| tool.version.is_none());
    let mut asked = Vec::new();
    for (number, (name, tool)) in unknown {
        let node = nodes.get(name).copied().unwrap_or_default();
        let log = format!("version-{number}.log");
        let running = ask(
            lab,
            environment,
            node,
            tool.path.display().to_string(),
            &log,
        )?;
        asked.push((tool, node, log, running));
    }
    if asked.is_empty() {
        return Ok(());
    }
    let deadline = Instant::now() + VERSION_TIMEOUT;
    for (tool, node, log, mut running) in asked {
        while running.ended()?.is_none() && Instant::now() < deadline {
            std::thread::sleep(TICK);
        }
        let output = match running.ended()? {
            Some(0) => environment.text(lab, node, &log),
            _ => String::new(),
        };
        tool.version = Some(version_in(&output));
    }
    Ok(inputs.write_in(run)?)
}

/// Records the programs installed on remote nodes under keys such as `etcd on a`, and returns their
/// nodes.
fn find_remote(
    plan: &ProgramsScenario,
    environment: &TrialEnvironment,
    run: &Path,
    inputs: &mut InputDigests,
) -> anyhow::Result<BTreeMap<String, NodeIndex>> {
    let mut nodes = BTreeMap::new();
    let Some(remote) = &environment.remote else {
        return Ok(nodes);
    };
    let mut used: BTreeSet<(NodeIndex, String)> = BTreeSet::new();
    for command in plan.commands() {
        for node in environment.nodes_of(command) {
            let first = environment.order(command, node).words.into_iter().next();
            used.extend(first.map(|name| (node, name)));
        }
    }
    let names: BTreeSet<String> = used.iter().map(|(_, name)| name.clone()).collect();
    let names: Vec<String> = names.into_iter().collect();
    let found = remote.borrow_mut().find(&names)?;
    for (node, tools) in found.into_iter().enumerate() {
        for (name, tool) in tools {
            if !used.contains(&(node, name.clone())) {
                continue;
            }
            let key = format!("{name} on {}", environment.names[node]);
            inputs.add_program(run, key.clone(), tool)?;
            nodes.insert(key, node);
        }
    }
    Ok(nodes)
}

fn ask<'a>(
    lab: &LabTrial,
    environment: &'a TrialEnvironment,
    node: NodeIndex,
    path: String,
    log: &str,
) -> anyhow::Result<RunningProgram<'a>> {
    let command = NodeCommand {
        name: "version".to_owned(),
        text: String::new(),
        line: CommandLine::Words(Vec::new()),
        on: None,
        environment: Vec::new(),
        user: None,
        cwd: None,
        checkout: None,
        limits: ResourceLimits::default(),
        may_fail: true,
    };
    RunningProgram::start(lab, environment, &command, node, |order| {
        order.words = vec![path, "--version".to_owned()];
        order.log = environment.file(node, log);
    })
}
