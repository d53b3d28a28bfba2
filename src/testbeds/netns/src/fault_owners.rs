//! Keeps the parallel tests of one job from ending each other's faults.
//!
//! A fault belongs to the nearest ancestor of its command that still runs. Only that process, its
//! ancestors and its descendants may end it. All threads of a process count as one test.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use nix::unistd::Pid;
use procfs::process::Stat;
use serde::{Deserialize, Serialize};

use longhaul_agent::intent::NodeIntent;
use longhaul_core::processes;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::{ActiveFault, NameScope, Regions, RuleChange, Rules};
use longhaul_shaping::Row;
use longhaul_testbed::error::system;
use longhaul_testbed::port::{RuleEditOutcome, TestbedIdentity, change_on_agents, mismatch};
use longhaul_testbed::{Testbed, TestbedError};

/// Name of the file in a lab's folder that lists the [`OwnedFault`]s.
const FILE: &str = "fault-owners.json";

const CANNOT_RECORD: &str = "cannot record which test has caused a fault";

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
    key: String,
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

/// The faults in force, by a key that changes with their end.
type Faults = BTreeMap<String, ActiveFault>;

/// The rules of a lab, and the rows beneath them.
struct Network<'a> {
    scope: &'a NameScope,
    rules: Rules,
    base: Vec<Row>,
}

impl<'a> Network<'a> {
    fn read(testbed: &mut dyn Testbed, scope: &'a NameScope) -> Result<Self, TestbedError> {
        let intents: Vec<NodeIntent> = (testbed.statuses()?.into_iter())
            .map(|status| status.map_or_default(|status| status.intent))
            .collect();
        Ok(Self {
            scope,
            rules: Rules::newest(intents.iter().map(NodeIntent::rules)),
            base: intents.iter().map(|intent| intent.base().clone()).collect(),
        })
    }

    fn faults(&self, rules: &Rules) -> Faults {
        let faults = rules.active_faults(self.scope, &self.base).into_iter();
        let keyed = faults.map(|fault| (format!("{} {:?}", fault.key, fault.until), fault));
        keyed.collect()
    }

    fn faults_after(&self, mut rules: Rules, change: &RuleChange, regions: &Regions) -> Faults {
        // The change itself reports an error.
        let _ = rules.record(change, self.scope, regions, &self.base);
        self.faults(&rules)
    }
}

/// Fails if a parallel test has a fault that affects fewer packets `after` a command than `before`.
fn check(
    owned: &[OwnedFault],
    caller: &[Process],
    before: &Faults,
    after: &Faults,
) -> Result<(), TestbedError> {
    for owned in owned {
        let Some((fault, process)) = before.get(&owned.key).zip(owned.foreign_owner(caller)) else {
            continue;
        };
        let is_intact = after.get(&owned.key).is_some_and(|now| {
            let mut paths = fault.paths.iter();
            paths.all(|(path, old)| now.paths.get(path).is_some_and(|new| new.covers(old)))
        });
        if !is_intact {
            return Err(mismatch(format!(
                "this would end or override the fault `{}` of the parallel process {} ({}); give \
                 each test its own ports with --only, or run the tests one after another",
                OneLine(&fault.target),
                process.pid,
                OneLine(&process.name)
            )));
        }
    }
    Ok(())
}

fn caller() -> Vec<Process> {
    processes::ancestors().map(Process::from).collect()
}

/// Fails if a parallel test has any fault in force.
pub(super) fn check_none(
    folder: &Path,
    testbed: &mut dyn Testbed,
    scope: &NameScope,
) -> Result<(), TestbedError> {
    let (_file, owned) = lock(&folder.join(FILE)).map_err(system(CANNOT_RECORD))?;
    if owned.is_empty() {
        return Ok(());
    }
    let network = Network::read(testbed, scope)?;
    check(
        &owned,
        &caller(),
        &network.faults(&network.rules),
        &Faults::new(),
    )
}

/// Makes a change for a command of a job, unless it would end the fault of a parallel test.
pub(super) fn change_for_test(
    folder: &Path,
    testbed: &mut dyn Testbed,
    identity: &TestbedIdentity,
    scope: &NameScope,
    (change, regions): (&RuleChange, &Regions),
) -> Result<RuleEditOutcome, TestbedError> {
    let (mut file, mut owned) = lock(&folder.join(FILE)).map_err(system(CANNOT_RECORD))?;
    let network = Network::read(testbed, scope)?;
    let before = network.faults(&network.rules);
    let after = network.faults_after(network.rules.clone(), change, regions);
    let caller = caller();

    // A test gives up its share of a common fault, so that the last owner can end it.
    let is_foreign = |fault: &OwnedFault| fault.foreign_owner(&caller).is_some();
    let foreign = owned.iter().filter(|fault| is_foreign(fault));
    let mut shared: Vec<String> = foreign.map(|fault| fault.key.clone()).collect();
    shared.retain(|key| !after.contains_key(key));
    owned.retain(|fault| {
        before.contains_key(&fault.key) && (is_foreign(fault) || !shared.contains(&fault.key))
    });
    let result = check(&owned, &caller, &before, &after)
        .and_then(|()| change_on_agents(testbed, identity, scope.clone(), change, regions));

    if let Ok(outcome) = &result {
        let mut cleared = network.rules.clone();
        cleared.clear();
        let alone = network.faults_after(cleared, change, regions);
        let mut now = network.faults(&outcome.rules);
        owned.retain(|fault| now.contains_key(&fault.key));
        now.retain(|key, _| !before.contains_key(key) || alone.contains_key(key));
        owned.extend(now.into_keys().map(|key| OwnedFault {
            key,
            ancestors: caller.clone(),
        }));
    }
    store(&mut file, &owned).map_err(system(CANNOT_RECORD))?;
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
