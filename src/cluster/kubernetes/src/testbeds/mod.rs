//! Testbed adapters for the nodes and the pods of a cluster. Both use the user's `kubectl`. Delays
//! that outlive a command are stored as objects, which the agents apply.

mod agent_protocol;
mod background_lookup;
mod delay_objects;
mod exempt_services;
mod node_delays_client;
mod node_delays_store;
mod node_map;
mod node_testbed;
mod node_timeline_store;
#[cfg(feature = "cluster")]
pub(crate) mod periodic_refresh;
mod pod_adapter;
mod pod_cleanup;
mod pod_delays_objects;
mod pod_delays_store;
mod pod_object_changes;
mod pod_selection;
mod pod_services;
mod pod_testbed;
mod target_ports;
mod trial_nodes;
mod without_testbed;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

pub use self::delay_objects::DelayObjects;
pub use self::node_delays_store::NodeDelaysStore;
pub use self::node_map::NodeMap;
pub use self::node_testbed::NodeSelection;
pub use self::pod_delays_store::PodDelaysStore;
pub use self::pod_selection::PodSelection;
pub use self::pod_testbed::has_delayed_pods;

use crate::kubectl::KubectlError;
use crate::{PodError, TESTBED};
use longhaul_agent_client::inventory::{Host, HostAccess, InterfaceChoice, Inventory, SshTarget};
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::{DelayGap, MonitorEvent, TestbedIdentity, mismatch};
use longhaul_testbed::{ErrorKind, TestbedError};

/// Token with which agents lock a node for a `NodeDelays` object. `apply --for` uses the same
/// token, so that the objects can take over its delays.
pub(crate) const NODE_DELAYS_TOKEN: &str = "NodeDelays";

/// Timeout for the agents to apply an object.
const AGENT_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Interval between checks of which nodes or pods match the selection, while a command keeps delays
/// applied.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(2);

impl From<KubectlError> for TestbedError {
    fn from(error: KubectlError) -> Self {
        let kind = match error {
            KubectlError::NoTestbed | KubectlError::Stuck(_) | KubectlError::NoNodes(_) => {
                ErrorKind::NoNodes
            }
            _ => ErrorKind::Tool,
        };
        Self::new(kind, error)
    }
}

impl From<PodError> for TestbedError {
    fn from(error: PodError) -> Self {
        let kind = match error {
            PodError::None { .. } => ErrorKind::NoNodes,
            _ => ErrorKind::Mismatch,
        };
        Self::new(kind, error)
    }
}

fn identity(option: &'static str, noun: &'static str) -> TestbedIdentity {
    TestbedIdentity {
        kind: "testbed",
        name: TESTBED.to_owned(),
        option,
        noun,
    }
}

fn no_agent() -> String {
    format!(
        "no delays applied: the node has no running agent; see: kubectl --namespace {} \
         get pods --output wide",
        crate::kubectl::TESTBED
    )
}

fn pod_identity() -> TestbedIdentity {
    identity("--kube --pods …", "pod")
}

pub(crate) fn inventory(hosts: Vec<Host>) -> Inventory {
    Inventory {
        testbed: TESTBED.to_owned(),
        ssh_command: None,
        hosts,
    }
}

/// Builds the testbed host whose agent runs in the pod `agent`.
pub(crate) fn host(name: &str, agent: &str, addresses: Vec<IpAddr>) -> Result<Host, TestbedError> {
    Ok(Host {
        name: name.parse().map_err(mismatch)?,
        reach: HostAccess::Program,
        ssh: SshTarget {
            user: None,
            host: agent.to_owned(),
            port: None,
        },
        ssh_options: Vec::new(),
        agent: Some("longhaul-agent".to_owned()),
        sudo: false,
        interface: InterfaceChoice::Auto,
        addresses,
        networks: Vec::new(),
        region: None,
        pod: None,
    })
}

/// Tracks nodes that begin to match the selection while a command keeps delays applied, so that
/// each is reported once.
#[derive(Debug, Default)]
struct NewNodeTracker {
    last_check: Option<Instant>,
    reported: BTreeSet<String>,
}

/// A node that matches a selection and has no delays.
struct UndelayedNode {
    /// An ID that distinguishes this node from a later node of the same name.
    id: String,
    name: String,
    cause: String,
}

impl NewNodeTracker {
    /// Reports newly matching nodes, calling `look_up` to find them if a check is due or `is_final`
    /// is set. Only the final check fails if the cluster is unreachable, because the delays stay
    /// applied during an API server outage.
    fn report(
        &mut self,
        is_final: bool,
        look_up: impl FnOnce() -> Result<Vec<UndelayedNode>, TestbedError>,
    ) -> Result<Vec<MonitorEvent>, TestbedError> {
        if !is_final
            && self
                .last_check
                .is_some_and(|last| last.elapsed() < MEMBERSHIP_INTERVAL)
        {
            return Ok(Vec::new());
        }
        let found = look_up();
        self.last_check = Some(Instant::now());
        let found = if is_final {
            found?
        } else {
            found.unwrap_or_default()
        };
        Ok(found
            .into_iter()
            .filter(|newcomer| self.reported.insert(newcomer.id.clone()))
            .filter_map(|newcomer| {
                Some(MonitorEvent::Gap(DelayGap::now(
                    newcomer.name.parse::<NodeName>().ok()?,
                    newcomer.cause,
                )))
            })
            .collect())
    }
}
