//! Keeps the parallel tests of one job from ending each other's faults.
//!
//! A fault belongs to the nearest ancestor of its command that still runs. Only that process, its
//! ancestors and its descendants may end it. Threads of one process cannot be told apart.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use nix::unistd::Pid;
use procfs::process::Stat;
use serde::{Deserialize, Serialize};

use longhaul_agent::intent::NodeIntent;
use longhaul_core::processes;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::{NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::Row;
use longhaul_testbed::error::system;
use longhaul_testbed::port::{RuleEditOutcome, TestbedIdentity, change_on_agents, mismatch};
use longhaul_testbed::{Testbed, TestbedError};

/// Name of the file in a lab's folder that lists the [`OwnedFault`]s.
const FILE: &str = "fault-owners.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Process {
    pid: i32,
    /// The start time in clock ticks, as IDs are reused.
    start: u64,
    name: String,
}

impl From<Stat> for Process {
    fn from(stat: Stat) -> Self {
        Self {
            pid: stat.pid,
            start: stat.starttime,
            name: stat.comm,
        }
    }
}

impl Process {
    fn is(&self, other: &Self) -> bool {
        (self.pid, self.start) == (other.pid, other.start)
    }

    fn is_running(&self) -> bool {
        let stat = processes::stat(Pid::from_raw(self.pid));
        stat.is_some_and(|stat| stat.state != 'Z' && self.is(&stat.into()))
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct OwnedFault {
    description: String,
    /// The ancestors of the command that started it, the nearest first.
    ancestors: Vec<Process>,
}

impl OwnedFault {
    /// Returns the owner if it runs beside the command that has the ancestors `caller`.
    fn foreign_owner(&self, caller: &[Process]) -> Option<&Process> {
        let owner = self.ancestors.iter().find(|process| process.is_running())?;
        let parent = caller.first()?;
        let is_related = caller.iter().any(|process| process.is(owner))
            || self.ancestors.iter().any(|process| process.is(parent));
        (!is_related).then_some(owner)
    }
}

fn faults(rules: &Rules) -> BTreeSet<String> {
    let partitions = (rules.partition_list()).map(|text| format!("partition {text}"));
    let rejections = (rules.rejections()).map(|rule| format!("reject {}", rule.description));
    let settings = (rules.overrides().into_iter()).map(|text| format!("set {text}"));
    partitions.chain(rejections).chain(settings).collect()
}

/// Makes a change for a command of a job, unless it would end the fault of a parallel test.
pub(super) fn change_for_test(
    folder: &Path,
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    scope: &NameScope,
    (change, regions): (&RuleChange, &Regions),
) -> Result<RuleEditOutcome, TestbedError> {
    let failed = || system("cannot record which test has caused a fault");
    let (mut file, mut owned) = lock(&folder.join(FILE)).map_err(failed())?;
    let statuses = testbed.statuses()?;
    let intents: Vec<NodeIntent> = (statuses.into_iter())
        .map(|status| status.map_or_default(|status| status.intent))
        .collect();
    let base: Vec<Row> = intents.iter().map(|intent| intent.base().clone()).collect();
    let faults_after = |mut rules: Rules| {
        // The change itself reports an error.
        let _ = rules.record(change, scope, regions, &base);
        faults(&rules)
    };
    let mut rules = Rules::newest(intents.iter().map(NodeIntent::rules));
    let (before, after) = (faults(&rules), faults_after(rules.clone()));
    rules.clear();
    let alone = faults_after(rules);

    let caller: Vec<Process> = processes::ancestors().map(Process::from).collect();
    owned.retain(|fault| before.contains(&fault.description));
    // A test gives up its own share of a fault, so that the last owner can end it.
    owned.retain(|fault| {
        after.contains(&fault.description) || fault.foreign_owner(&caller).is_some()
    });
    let ended = (owned.iter()).find(|fault| !after.contains(&fault.description));
    let result = match ended.and_then(|fault| Some((fault, fault.foreign_owner(&caller)?))) {
        Some((fault, process)) => Err(mismatch(format!(
            "this would end `{}`, which the parallel process {} ({}) has caused; end only your \
             own faults, as with `heal --only PORT`, or run the tests one after another",
            OneLine(&fault.description),
            process.pid,
            OneLine(&process.name)
        ))),
        None => change_on_agents(testbed, identity, scope.clone(), change, regions),
    };

    if let Ok(outcome) = &result {
        let mut started = faults(&outcome.rules);
        started.retain(|fault| !before.contains(fault) || alone.contains(fault));
        owned.extend(started.into_iter().map(|description| OwnedFault {
            description,
            ancestors: caller.clone(),
        }));
    }
    store(&mut file, &owned).map_err(failed())?;
    result
}

fn lock(path: &Path) -> io::Result<(File, Vec<OwnedFault>)> {
    let mut options = File::options();
    let mut file = (options.read(true).write(true).create(true).truncate(false)).open(path)?;
    file.lock()?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    // The file is empty at first, or if a command was killed while it wrote.
    let owned = longhaul_core::json::from_slice(&bytes).unwrap_or_default();
    Ok((file, owned))
}

fn store(file: &mut File, owned: &[OwnedFault]) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    file.write_all(&serde_json::to_vec(owned)?)
}
