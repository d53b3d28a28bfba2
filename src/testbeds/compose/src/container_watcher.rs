//! The follower: a background process that watches containers after a command such as `apply --for`
//! has exited. It applies delays to containers that start later, and exits when the delays expire
//! or a later command removes its record file.

use std::io::{self, BufReader, Write};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::SigSet;

use super::reconciler::{DelayOwner, Reconciler};
use longhaul_agent::process_control::{leave_starter, set_name};
use longhaul_agent_client::delay_record::{DelayRecord, ListedContainer, LockedRecord};
use longhaul_agent_client::follower::{READY, WatchTarget};
use longhaul_agent_client::inventory::{HostAccess, Inventory};
use longhaul_agent_client::{HostTestbed, RemoteShell};
use longhaul_core::log::OrLog;
use longhaul_core::program::version;
use longhaul_testbed::port::{BackendChoices, MonitorEvent, UnresolvedDelays, mismatch};
use longhaul_testbed::{Testbed, TestbedError};

const TICK: Duration = Duration::from_millis(50);

/// Interval between checks of whether the delays have been cleared or lost.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

struct ContainerWatcher {
    // Declared first so that it is dropped first: the sessions must close before the record's lock
    // is released to the next command.
    testbed: Box<dyn Testbed>,
    reconciler: Option<Reconciler>,
    record: LockedRecord,
    until: Instant,
}

impl ContainerWatcher {
    fn connect() -> Result<Self, TestbedError> {
        let (target, stay): (WatchTarget, Duration) =
            longhaul_core::json::from_reader(BufReader::new(io::stdin())).map_err(|error| {
                format!(
                    "the background process that watches the containers cannot read its \
                     configuration: {error}"
                )
            })?;
        let until = Instant::now() + stay;
        match target {
            WatchTarget::Inventory {
                inventory,
                ssh,
                listed,
            } => Ok(Self {
                record: hold_record(&inventory, None, listed, stay)?,
                testbed: Box::new(if ssh.is_empty() {
                    HostTestbed::connect(&inventory, &RemoteShell::Here, version())?
                } else {
                    HostTestbed::connect_as_members(&inventory, &RemoteShell::Ssh(ssh))?
                }),
                reconciler: None,
                until,
            }),
            WatchTarget::Project {
                mut inventory,
                host_region,
                table,
                place,
                backend,
            } => {
                let record = hold_record(&inventory, host_region.as_deref(), Vec::new(), stay)?;
                let delays = UnresolvedDelays {
                    table: (*table).try_into().map_err(mismatch)?,
                    place,
                    backends: BackendChoices {
                        default: backend,
                        by_node: Vec::new(),
                    },
                };
                let mut reconciler = Reconciler::start(
                    &inventory.testbed,
                    host_region.as_deref(),
                    DelayOwner::Until(until),
                    delays,
                    None,
                )?;
                inventory.hosts.clear();
                let mut testbed: Box<dyn Testbed> = Box::new(HostTestbed::connect(
                    &inventory,
                    &RemoteShell::Here,
                    version(),
                )?);
                reconciler.step(&mut testbed, true)?;
                Ok(Self {
                    testbed,
                    reconciler: Some(reconciler),
                    record,
                    until,
                })
            }
        }
    }

    /// Runs until the delays expire, are cleared or are replaced.
    fn run(&mut self) {
        let mut next_check = Instant::now() + CHECK_INTERVAL;
        while Instant::now() < self.until {
            sleep(TICK);
            if !self.record.is_current() {
                return;
            }
            // A failed attempt is retried at the next tick, and `status` reports containers that
            // remain without delays.
            match &mut self.reconciler {
                Some(reconciler) => {
                    for event in reconciler
                        .step(&mut self.testbed, false)
                        .or_log("cannot follow the project")
                        .unwrap_or_default()
                    {
                        if let MonitorEvent::Gap(gap) = event {
                            self.record.save_gap(&gap).or_log("cannot record a gap");
                        }
                    }
                }
                None => {
                    longhaul_testbed::port::follow_restarts(&mut *self.testbed)
                        .or_log("cannot follow the containers");
                }
            }
            self.testbed.newly_lost();
            if Instant::now() >= next_check {
                next_check = Instant::now() + CHECK_INTERVAL;
                if !self.has_delays() {
                    // Keep the record, as these delays were lost rather than cleared.
                    return;
                }
            }
        }
        // The time that this process has asked for would otherwise begin now.
        self.testbed
            .keep_for(Duration::ZERO)
            .or_log("cannot end the leases");
        self.record.expire();
    }

    /// Returns `true` if a node has delays, or will have them when its container has restarted.
    fn has_delays(&mut self) -> bool {
        if let Some(reconciler) = &self.reconciler {
            return !reconciler.is_cleared();
        }
        let statuses = self.testbed.statuses().unwrap_or_default();
        statuses
            .iter()
            .enumerate()
            .any(|(node, status)| match status {
                Ok(status) => status.backend.is_some(),
                Err(_) => !self.testbed.is_lost(node),
            })
    }
}

fn hold_record(
    inventory: &Inventory,
    host_region: Option<&str>,
    listed: Vec<ListedContainer>,
    stay: Duration,
) -> Result<LockedRecord, TestbedError> {
    let containers = inventory.hosts.iter().filter_map(|host| match &host.reach {
        HostAccess::Container(container) => Some(container.name.clone()),
        _ => None,
    });
    DelayRecord::hold_with(
        &inventory.testbed,
        containers.collect(),
        host_region,
        listed,
        stay,
    )
}

/// Entry point of the background process that watches containers.
pub fn main() -> ExitCode {
    set_name("lh-follower");
    // The parent process may have blocked signals.
    let _ = SigSet::empty().thread_set_mask();
    let follower = ContainerWatcher::connect();
    let answer = match &follower {
        Ok(_) => READY.to_owned(),
        Err(error) => error.to_string().replace('\n', " "),
    };
    let answered = writeln!(io::stdout(), "{answer}");
    let (Ok(mut follower), Ok(()), Ok(())) = (follower, answered, leave_starter()) else {
        return ExitCode::from(2);
    };
    follower.run();
    ExitCode::SUCCESS
}
