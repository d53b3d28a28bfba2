//! Tracks container starts, so that a container never runs without its delays unnoticed.

use super::compose::{self, NO_REGION, REGION, Relation, Resident};
use super::events::{Action, Notice};
use super::procfs;
use crate::port::{Event, Gap};
use longhaul_core::topology::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// One run of a container, identified by the container's ID and init PID.
pub(super) type Run = (String, u32);

/// The container starts seen so far, and which of them have been handled.
#[derive(Default)]
pub(super) struct Ledger {
    /// The name and start count of each of the project's containers, by container ID.
    starts: BTreeMap<String, (String, usize)>,
    /// Container runs that have received their delays, or have been reported as undelayed.
    pub(super) settled: BTreeSet<Run>,
    /// Names, by ID, of newly created containers that have a region but no project.
    pub(super) guests: BTreeMap<String, String>,
    /// Names, by ID, of newly created containers that have neither a region nor a project.
    unlabelled: BTreeMap<String, String>,
}

pub(super) fn run_of(resident: &Resident) -> Run {
    (
        resident.container.id.clone(),
        resident.container.pid.unwrap_or_default(),
    )
}

pub(super) fn gap(name: &str, cause: String) -> Event {
    Event::Gap(Gap::now(
        name.parse().unwrap_or_else(|_| NodeName::numbered(0)),
        cause,
    ))
}

pub(super) fn may_be_member(project: &str, labels: &compose::Labels) -> bool {
    matches!(
        compose::relation(project, labels),
        Relation::Member | Relation::Guest
    )
}

impl Ledger {
    /// Records an engine event. Returns `true` if the project's set of containers may have changed.
    /// With `adopts_guests`, new containers with a region join the project regardless of their
    /// network.
    pub(super) fn note(
        &mut self,
        project: &str,
        adopts_guests: bool,
        Notice { id, action }: Notice,
        events: &mut Vec<Event>,
    ) -> bool {
        match action {
            Action::Created { name, labels } => match compose::relation(project, &labels) {
                Relation::Guest => _ = self.guests.insert(id, name),
                Relation::Unlabelled => _ = self.unlabelled.insert(id, name),
                _ => {}
            },
            Action::Started { name, labels } => {
                let relation = compose::relation(project, &labels);
                let is_adopted = adopts_guests && self.guests.contains_key(&id);
                if relation == Relation::Member || is_adopted || self.starts.contains_key(&id) {
                    self.starts.entry(id).or_insert((name, 0)).1 += 1;
                }
                return may_be_member(project, &labels);
            }
            Action::Connected { network } => {
                let is_own = network.starts_with(&format!("{project}_"));
                if let Some(name) = self.guests.get(&id).filter(|_| is_own) {
                    self.starts.entry(id.clone()).or_insert((name.clone(), 0));
                }
                if is_own && let Some(name) = self.unlabelled.remove(&id) {
                    let cause = format!(
                        "has joined the network `{network}` without delays; give it the label `{REGION}`, \
                         with the value `{NO_REGION}` to leave it out"
                    );
                    events.push(gap(&name, cause));
                }
                return self.settled.iter().any(|(known, _)| *known == id);
            }
            Action::Exited | Action::Disconnected => {
                return self.settled.iter().any(|(known, _)| *known == id);
            }
        }
        false
    }

    /// Reports containers that started and exited unobserved, by comparing their start events with
    /// the runs seen.
    pub(super) fn report_missed_runs(&mut self, events: &mut Vec<Event>) {
        let Self {
            starts, settled, ..
        } = self;
        for (id, (name, count)) in starts {
            let seen = settled.iter().filter(|(known, _)| known == id).count();
            if *count > seen {
                *count = seen;
                events.push(gap(
                    name,
                    format!("ran and exited before it could be delayed; {ADVICE}"),
                ));
            }
        }
    }
}

const ADVICE: &str = "run longhaul as root, which holds a container until it is delayed, and wait a second \
                    between starting a container and sending to it or running commands in it";

/// Returns the event to report for a container that has just received its delays. `is_new` means
/// that this run of the container had none before.
pub(super) fn admission(resident: &Resident, is_new: bool) -> Event {
    let name = &resident.member.name;
    let cause = if !is_new {
        "had no delays for a moment, as its networks changed or its agent ended; for a partition use \
         `longhaul set --loss 100%`"
            .to_owned()
    } else if procfs::has_had_traffic(run_of(resident).1) {
        format!("used the network before its delays were in place; {ADVICE}")
    } else {
        return Event::Note(format!(
            "container `{name}` is delayed from its first packet"
        ));
    };
    Event::Gap(Gap::now(name.clone(), cause))
}
