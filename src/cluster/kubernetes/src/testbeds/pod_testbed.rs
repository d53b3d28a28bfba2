//! Pods as a testbed. Each pod is a separate testbed node and belongs to a region.

use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::delay_objects::{renew, write_one};
use super::pod_adapter::PodTestbedAdapter;
use super::pod_delays_objects::PodDelaysObject;
use super::pod_selection::{PodSelection, undelayable};
use super::target_ports::missed_services;
use super::{agent_protocol, host, inventory, pod_identity};
use crate::kubectl::Kubectl;
use crate::pod_delays_validation::ValidatedPodDelays;
use crate::pod_discovery::SelectedPods;
use crate::{POD_DELAYS_PLURAL, PODS, PodError};
use longhaul_agent_client::inventory::{Host, Inventory};
use longhaul_agent_client::{RemoteShell, connect_target, sweep_hosts};
use longhaul_core::log::OrLog;
use longhaul_core::message::{Message, results};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, LookupNode};
use longhaul_testbed::port::{
    CleanupOutcome, CleanupReport, ClusterSelection, ConnectPurpose, ConnectedTestbed,
    DelayDeclaration, DelayExpiry, OperationReport, TestbedSelection, UnresolvedDelays,
};
use longhaul_testbed::refresh::RefreshOutcome;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Returns `true` if the agents report delays for a pod of `namespace`, also without an object.
/// A user who may not ask them gets `false`.
pub fn has_delayed_pods(kubectl: &Kubectl, namespace: &str) -> bool {
    let selection = PodSelection {
        kubectl: kubectl.clone(),
        namespaces: Some(namespace.to_owned()),
        ..PodSelection::default()
    };
    let ask = || -> Result<bool, TestbedError> {
        Ok(!kubectl.pods_of_set(PODS)?.is_empty()
            && selection.connect(ConnectPurpose::Inspect)?.has_delays()?)
    };
    ask().or_log("cannot ask the pods for their delays") == Some(true)
}

impl PodSelection {
    pub(super) fn pod_inventory(&self, selected: &SelectedPods) -> Result<Inventory, TestbedError> {
        let hosts = selected
            .pods
            .iter()
            .map(|(pod, agent)| {
                Ok(Host {
                    pod: pod.addresses.first().copied(),
                    ..host(&self.node_name(pod), agent, pod.addresses.clone())?
                })
            })
            .collect::<Result<_, TestbedError>>()?;
        Ok(inventory(hosts))
    }

    fn hosts(&self, selected: &SelectedPods) -> Result<(Inventory, RemoteShell), TestbedError> {
        Ok((
            self.pod_inventory(selected)?,
            RemoteShell::Exec(self.kubectl.exec_in_set(PODS)?),
        ))
    }

    fn connect_pods(&self, selected: SelectedPods) -> Result<ConnectedTestbed, TestbedError> {
        self.check_agents()?;
        let (inventory, shell) = self.hosts(&selected)?;
        connect_target(pod_identity(), &inventory, shell, |hosts| {
            Box::new(PodTestbedAdapter::new(self.clone(), selected, hosts))
        })
    }
}

impl TestbedSelection for PodSelection {
    fn members(&self) -> Result<Option<Vec<LookupNode>>, TestbedError> {
        // Rules must name regions, because an object cannot keep rules for single pods.
        Ok(Some(Vec::new()))
    }

    fn connect(&self, purpose: ConnectPurpose) -> Result<ConnectedTestbed, TestbedError> {
        let mut selected = self.select(purpose)?;
        if (purpose == ConnectPurpose::Apply || selected.pods.is_empty())
            && !selected.obstacles.is_empty()
        {
            return Err(selected.obstacles.swap_remove(0).1.into());
        }
        match (selected.pods.as_slice(), purpose) {
            ([], _) => Err(self.choice(false).no_pods().into()),
            ([(only, _)], ConnectPurpose::Apply) => Err(TestbedError::new(
                ErrorKind::NoNodes,
                format!(
                    "delays need at least two pods, but only `{}` matches `{}`",
                    only.name, self.labels
                ),
            )),
            _ => self.connect_pods(selected),
        }
    }

    fn clear(&self) -> Result<OperationReport, TestbedError> {
        let mut lines: Vec<_> = results(self.delete_objects()?).collect();
        let selected = self.select(ConnectPurpose::Inspect)?;
        if !selected.pods.is_empty() {
            // A pod whose node has no agent needs no clearing, as delays end when the agent exits.
            let (inventory, shell) = self.hosts(&selected)?;
            let sweep = || sweep_hosts(&inventory, &shell, false, false);
            lines.extend(agent_protocol::clear(self.connect_pods(selected), sweep)?.lines);
        } else if lines.is_empty() {
            return Err(self.choice(false).no_pods().into());
        }
        Ok(OperationReport {
            lines,
            is_success: true,
        })
    }

    fn sweep(&self, dry_run: bool) -> Result<Option<CleanupReport>, TestbedError> {
        let removed = if dry_run {
            self.related()?
                .0
                .iter()
                .map(|related| format!("would delete {}", related.object))
                .collect()
        } else {
            self.delete_objects()?
        };
        let selected = self.select(ConnectPurpose::Inspect)?;
        if selected.pods.is_empty() && selected.obstacles.is_empty() && removed.is_empty() {
            return Err(self.choice(false).no_pods().into());
        }
        let (inventory, shell) = self.hosts(&selected)?;
        let mut report = sweep_hosts(&inventory, &shell, false, dry_run)?;
        for (name, error) in selected.obstacles {
            if matches!(error, PodError::NoAgent { .. }) {
                report
                    .nodes
                    .push((name, CleanupOutcome::Unknown(error.to_string())));
            }
        }
        Ok(Some(CleanupReport { removed, ..report }))
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterSelection> {
        Some(self)
    }
}

impl ClusterSelection for PodSelection {
    fn match_file(
        &mut self,
        _in_file: &[NodeName],
        _source: &str,
        _purpose: ConnectPurpose,
    ) -> Result<Vec<Message>, TestbedError> {
        // Pods get the delays of their regions.
        Ok(Vec::new())
    }

    fn renew(&self, stay: Duration) -> Result<usize, TestbedError> {
        self.check_agents()?;
        let same = self.related()?.0.into_iter().filter(|it| it.is_same);
        let objects = Vec::from_iter(same.map(|it| it.object.json));
        let write = |object: &Value| write_one(&self.kubectl, POD_DELAYS_PLURAL, object);
        renew(&objects, stay, SystemTime::now(), write)
    }

    fn check_replay(&self) -> Result<(), TestbedError> {
        self.refuse_exposed_services()
    }

    fn missed_traffic(&self, table: &IntendedNetwork) -> Vec<String> {
        missed_services(table, || self.port_mappings())
    }

    fn objects(
        &self,
        delays: &UnresolvedDelays,
        expiry: DelayExpiry,
    ) -> Result<Value, TestbedError> {
        self.object(delays, expiry)
    }

    fn activity(&self) -> Vec<String> {
        Vec::new()
    }

    fn declaration(&self) -> Option<&dyn DelayDeclaration> {
        Some(self)
    }
}

impl DelayDeclaration for PodSelection {
    fn declare(
        &self,
        delays: &UnresolvedDelays,
        stay: Duration,
    ) -> Result<OperationReport, TestbedError> {
        let object = self.object(delays, DelayExpiry::Until(SystemTime::now() + stay))?;
        let selected = self.check_regions(delays)?;
        let has_agents = !selected.pods.is_empty();
        for (_, error) in selected.obstacles {
            if matches!(error, PodError::NoRegion { .. })
                || (!has_agents && matches!(error, PodError::NoAgent { .. }))
            {
                return Err(error.into());
            }
        }
        self.check_namespaces()?;
        self.check_agents()?;
        let (object, earlier) = self.place(object)?;
        self.replace(&object, earlier.as_ref())?;
        let (object, selected) = self.wait_for_agents(&PodDelaysObject::new(object))?;
        let mut lines = object.lines();
        let mut is_success = object.problems().is_empty();
        for (_, error) in undelayable(&selected.obstacles) {
            is_success = false;
            let error = error.to_string();
            if !object.has_problem(&error) {
                lines.push(Message::result(error));
            }
        }
        if let Ok(task) = ValidatedPodDelays::read(&object.json) {
            for missed in self.missed_services(&task, selected.pods)? {
                is_success = false;
                if !lines.iter().any(|line| line.text.contains(&missed)) {
                    lines.push(Message::failure(missed));
                }
            }
        }
        Ok(OperationReport { lines, is_success })
    }

    fn refresh_declared(
        &self,
        delays: &UnresolvedDelays,
        stay: Duration,
    ) -> Result<RefreshOutcome, TestbedError> {
        self.refresh(delays, stay)
    }
}
