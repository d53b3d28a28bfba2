//! Cluster access for the CLI through the user's own `kubectl`, with its contexts and credentials.
//!
//! Only the programs inside a cluster use `kube`. `kubectl` already has the user's login and
//! `exec`, whereas `kube` would add about 80 packages to the command and need a newer Rust.

mod error;
mod hedged_query;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use ipnet::IpNet;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub use self::error::KubectlError;
pub(crate) use self::error::{RejectionReason, default_if};
use super::node_delays::{DELAYS_PLURAL, UnvalidatedNodeDelays};
use super::node_latencies::{GROUP, LatenciesObject, PLURAL, read_row};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::topology::NodeName;
use longhaul_rescheduler::cluster::{Metadata, Node, PartialObject, Pod};
use longhaul_rescheduler::time::Timestamp;
use longhaul_testbed::TestbedError;

/// Default namespace and application name of the testbed's pods.
pub(crate) const TESTBED: &str = "longhaul-testbed";
/// Name of the agent container in the pods of the testbed and of the agents that delay pods.
const CONTAINER: &str = "agent";
/// Default timeout for a `kubectl` command.
pub const TIMEOUT: Duration = Duration::from_secs(40);
/// Maximum age at which a pod counts as starting, and the timeout for waiting for it.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Polling interval while pods are starting.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Values of a container's `waiting.reason` that indicate a normal start.
const ABOUT_TO_START: [&str; 3] = ["", "ContainerCreating", "PodInitializing"];
/// Maximum number of object names per command.
const BATCH_SIZE: usize = 500;

/// A `kubectl` runner, configured for the cluster that the user selected.
#[derive(Debug, Clone, Default)]
pub struct Kubectl {
    /// Program to run instead of `kubectl`.
    pub program: Option<String>,
    /// Arguments before each command, such as `--context`.
    pub arguments: Vec<String>,
    /// Timeout for a command, instead of the default 40 s.
    pub timeout: Option<Duration>,
}

#[derive(Deserialize)]
struct ObjectList<T> {
    items: Vec<T>,
}

/// Returns the string at a JSON pointer, or `""` if there is none.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns the name of a pod's node, or `""` if it is not scheduled.
pub(crate) fn node_name(pod: &Pod) -> &str {
    pod.node().unwrap_or_default()
}

fn is_new(metadata: &Metadata) -> bool {
    let now = Timestamp(SystemTime::now());
    metadata
        .creation_timestamp
        .is_some_and(|created| now.since(created) < START_TIMEOUT)
}

pub(crate) fn is_running(pod: &Pod) -> bool {
    pod.phase() == "Running" && !pod.is_terminating()
}

/// Returns the most informative waiting reason of a pod's containers, or `""`.
fn waiting_reason(pod: &Pod) -> &str {
    pod.waiting_reasons()
        .max_by_key(|reason| (!ABOUT_TO_START.contains(reason), !reason.is_empty()))
        .unwrap_or_default()
}

pub(crate) fn is_starting(pod: &Pod) -> bool {
    !is_running(pod)
        && !pod.is_terminating()
        && is_new(&pod.metadata)
        && ABOUT_TO_START.contains(&waiting_reason(pod))
}

/// A node with a running pod of the testbed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TestbedNode {
    pub name: String,
    /// UID of the node's object. A node that is recreated under the same name gets a new one.
    pub uid: String,
    pub pod: String,
    /// Addresses of the node, starting with the one that its agent uses.
    pub addresses: Vec<IpAddr>,
    /// Pod CIDRs of the node, if the cluster assigns them per node.
    pub pod_networks: Vec<String>,
    /// The node's row, if a file's rows go to the nodes by their order.
    pub row: Option<NodeName>,
}

impl TestbedNode {
    /// Returns a node without a pod. Its session fails, but it and its peers get their objects.
    pub(crate) fn without_agent(node: &Node) -> Self {
        Self {
            name: node.metadata.name.clone(),
            uid: node.metadata.uid.clone(),
            addresses: node.internal_addresses().collect(),
            pod_networks: node
                .pod_networks()
                .iter()
                .map(ToString::to_string)
                .collect(),
            ..Self::default()
        }
    }

    pub(crate) fn networks(&self) -> Result<Vec<IpNet>, TestbedError> {
        let networks = self.pod_networks.iter().map(|network| network.parse());
        Ok(networks
            .collect::<Result<_, _>>()
            .map_err(|error| format!("invalid pod network on node {}: {error}", self.name))?)
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn to_node(&self) -> Result<longhaul_core::topology::Node, TestbedError> {
        let name = self
            .name
            .parse()
            .map_err(longhaul_testbed::port::mismatch)?;
        let mut node = crate::pod_delays::with_addresses(name, &self.addresses);
        node.networks.extend(self.networks()?);
        Ok(node)
    }
}

pub(crate) fn by_name(nodes: &[Node]) -> BTreeMap<&str, &Node> {
    nodes
        .iter()
        .map(|node| (node.metadata.name.as_str(), node))
        .collect()
}

/// Returns the nodes with a running testbed pod, sorted by name. Fails if there are none.
pub(crate) fn running(pods: &[Pod], nodes: &[Node]) -> Result<Vec<TestbedNode>, KubectlError> {
    let nodes = by_name(nodes);
    let mut found: Vec<TestbedNode> = Vec::new();
    for pod in pods.iter().filter(|pod| is_running(pod)) {
        let node = nodes.get(node_name(pod));
        if let (Some(node), Some(address)) = (node, pod.node_address()) {
            found.push(testbed_node(pod, node, address));
        }
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    found.dedup_by(|a, b| a.name == b.name);
    if !found.is_empty() {
        return Ok(found);
    }
    let Some(stuck) = pods.iter().find(|pod| !is_running(pod)) else {
        return Err(KubectlError::NoTestbed);
    };
    let node = node_name(stuck);
    let phase = stuck.phase();
    let why = format!("node {node}: {phase} {}", waiting_reason(stuck));
    Err(KubectlError::Stuck(why.trim_end().to_owned()))
}

fn testbed_node(pod: &Pod, node: &Node, address: IpAddr) -> TestbedNode {
    TestbedNode {
        pod: pod.metadata.name.clone(),
        addresses: std::iter::once(address)
            .chain(node.internal_addresses().filter(|other| *other != address))
            .collect(),
        ..TestbedNode::without_agent(node)
    }
}

impl Kubectl {
    /// Reads the `NodeLatencies` objects of all nodes, skipping those that cannot be parsed.
    pub fn latencies(&self) -> Result<Vec<LatenciesObject>, KubectlError> {
        Ok(self.measurements(None)?.0)
    }

    /// Reads the measurements between `nodes`, or between all nodes. Also returns the names of the
    /// objects that cannot be parsed.
    pub fn measurements(
        &self,
        nodes: Option<&BTreeSet<String>>,
    ) -> Result<(Vec<LatenciesObject>, Vec<String>), KubectlError> {
        let mut measurements = Vec::new();
        let mut unreadable = Vec::new();
        for object in self.list::<Value>(&[&format!("{PLURAL}.{GROUP}")])? {
            let name = text(&object, "/metadata/name");
            if nodes.is_some_and(|nodes| !nodes.contains(name)) {
                continue;
            }
            let (measurement, faults) = read_row(&object);
            for fault in faults {
                tracing::debug!("[{name}] cannot parse the NodeLatencies object: {fault}");
            }
            let Some(mut measurement) = measurement else {
                unreadable.push(name.to_owned());
                continue;
            };
            if let Some(nodes) = nodes {
                measurement.restrict_to(nodes);
            }
            measurements.push(measurement);
        }
        Ok((measurements, unreadable))
    }

    /// Returns the names of the nodes that match a label selector. Fails if there are none.
    pub fn selected_nodes(&self, selector: &str) -> Result<BTreeSet<String>, KubectlError> {
        let nodes = self.nodes(Some(selector))?;
        if nodes.is_empty() {
            return Err(KubectlError::NoNodes(selector.to_owned()));
        }
        Ok(nodes.into_iter().map(|node| node.metadata.name).collect())
    }

    /// Returns the names of the nodes that have a measuring agent, whether or not it is running
    /// yet.
    pub fn measuring_nodes(&self) -> Result<BTreeSet<String>, KubectlError> {
        let pods: Vec<Pod> = self.pods_of_application("longhaul-agent", "longhaul")?;
        let occupied: BTreeSet<&str> = pods.iter().filter_map(Pod::node).collect();
        // The pods of a deleted node are still listed for a while.
        Ok(self
            .nodes(None)?
            .into_iter()
            .map(|node| node.metadata.name)
            .filter(|name| occupied.contains(name.as_str()))
            .collect())
    }

    /// Lists the nodes that match the optional label selector.
    pub(crate) fn nodes(&self, selector: Option<&str>) -> Result<Vec<Node>, KubectlError> {
        match selector {
            Some(selector) => self.list(&["nodes", "--selector", selector]),
            None => self.list(&["nodes"]),
        }
    }

    /// Lists the testbed's nodes that match the optional label selector, sorted by name. Waits for
    /// pods that are starting.
    pub fn testbed(&self, selector: Option<&str>) -> Result<Vec<TestbedNode>, KubectlError> {
        let start = Instant::now();
        loop {
            let mut pods = self.pods_of_set(TESTBED)?;
            let nodes = self.nodes(selector)?;
            if let Some(selector) = selector.filter(|_| nodes.is_empty()) {
                return Err(KubectlError::NoNodes(selector.to_owned()));
            }
            let names = by_name(&nodes);
            pods.retain(|pod| names.contains_key(node_name(pod)));
            let is_starting =
                pods.iter().any(is_starting) || (pods.is_empty() && self.is_new_testbed());
            if !is_starting || start.elapsed() >= START_TIMEOUT {
                return running(&pods, &nodes);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Lists the agent pods of the manifest set `set`.
    pub(crate) fn pods_of_set(&self, set: &str) -> Result<Vec<Pod>, KubectlError> {
        self.pods_of_application(set, set)
    }

    pub(crate) fn pods_of_application<T: DeserializeOwned>(
        &self,
        name: &str,
        default_namespace: &str,
    ) -> Result<Vec<T>, KubectlError> {
        let selector = format!("--selector=app.kubernetes.io/name={name}");
        self.installed("pods", &selector, default_namespace)
    }

    /// Lists objects of longhaul's installation. Looks in its default namespace first, then in
    /// all namespaces if the user may, since the chart can install it elsewhere.
    fn installed<T: DeserializeOwned>(
        &self,
        kind: &str,
        selector: &str,
        default_namespace: &str,
    ) -> Result<Vec<T>, KubectlError> {
        let usual = match self.list(&[kind, "--namespace", default_namespace, selector]) {
            Ok(objects) if !objects.is_empty() => return Ok(objects),
            Err(error) if error.reason() != RejectionReason::Forbidden => return Err(error),
            usual => usual,
        };
        match self.list(&[kind, "--all-namespaces", selector]) {
            Err(error) if error.reason() == RejectionReason::Forbidden => usual,
            all => all,
        }
    }

    /// Returns the `kubectl exec` command line for the agent pods of the manifest set `set`, up to
    /// but excluding the pod name.
    pub(crate) fn exec_in_set(&self, set: &str) -> Result<Vec<String>, KubectlError> {
        let pods = self.pods_of_set(set)?;
        Ok(self.exec_in(
            pods.first()
                .map_or(set, |pod| pod.metadata.namespace.as_str()),
        ))
    }

    /// Returns `true` if the testbed was installed so recently that its pods may be missing.
    pub(crate) fn is_new_testbed(&self) -> bool {
        let selector = format!("--field-selector=metadata.name={TESTBED}");
        let sets = self.installed::<PartialObject>("daemonsets", &selector, TESTBED);
        sets.is_ok_and(|sets| sets.iter().any(|set| is_new(&set.metadata)))
    }

    /// Returns the running agent pod of the manifest set `set` on each of `nodes`, by node name.
    /// Waits for pods that are starting.
    pub(crate) fn agents(
        &self,
        set: &str,
        nodes: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, String>, KubectlError> {
        let start = Instant::now();
        loop {
            let mut pods = self.pods_of_set(set)?;
            pods.retain(|pod| nodes.contains(node_name(pod)));
            if !pods.iter().any(is_starting) || start.elapsed() >= START_TIMEOUT {
                return Ok(pods
                    .iter()
                    .filter(|pod| is_running(pod))
                    .map(|pod| (node_name(pod).to_owned(), pod.metadata.name.clone()))
                    .collect());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the `kubectl exec` command line for the testbed's pods, up to but excluding the pod
    /// name.
    pub fn exec(&self) -> Vec<String> {
        self.exec_in(TESTBED)
    }

    /// Like [`Self::exec`], for the agents in the namespace `set`.
    pub fn exec_in(&self, set: &str) -> Vec<String> {
        let mut command = vec![self.program().to_owned()];
        command.extend(self.arguments.iter().cloned());
        let exec = format!("exec --stdin --namespace {set} --container {CONTAINER}");
        command.extend(exec.split(' ').map(str::to_owned));
        command
    }

    /// Reads the `NodeDelays` objects of all nodes. Returns an empty list if the cluster lacks the
    /// kind.
    pub fn delays(&self) -> Result<Vec<UnvalidatedNodeDelays>, KubectlError> {
        let kind = format!("{DELAYS_PLURAL}.{GROUP}");
        default_if(RejectionReason::UnknownKind, self.list(&[&kind]))?
            .into_iter()
            .map(UnvalidatedNodeDelays::read)
            .collect::<Result<_, _>>()
            .map_err(KubectlError::Malformed)
    }

    /// Deletes the `NodeDelays` objects of `nodes`, ignoring missing ones.
    pub fn delete_delays(&self, nodes: &[&str]) -> Result<(), KubectlError> {
        let kind = format!("{DELAYS_PLURAL}.{GROUP}");
        for names in nodes.chunks(BATCH_SIZE) {
            let args = [&["delete", &kind, "--ignore-not-found"], names].concat();
            self.run(&args, None)?;
        }
        Ok(())
    }

    /// Passes `objects` to `kubectl create` or `kubectl replace`, depending on `verb`.
    pub fn write(&self, verb: &str, objects: &[Value]) -> Result<(), KubectlError> {
        if !objects.is_empty() {
            let list = serde_json::json!({ "apiVersion": "v1", "kind": "List", "items": objects });
            self.run(&[verb, "--filename=-"], Some(list.to_string()))?;
        }
        Ok(())
    }

    /// Runs `kubectl get` and returns the listed objects.
    pub fn list<T: DeserializeOwned>(&self, args: &[&str]) -> Result<Vec<T>, KubectlError> {
        let args = [&["get"], args, &["--output=json"]].concat();
        Ok(self.read::<ObjectList<T>>(&args)?.items)
    }

    fn read<T: DeserializeOwned>(&self, args: &[&str]) -> Result<T, KubectlError> {
        longhaul_core::json::from_slice(&self.run(args, None)?).map_err(KubectlError::Malformed)
    }

    /// Returns the program with the options that choose the cluster.
    pub fn command(&self) -> Command {
        let mut command = Command::new(self.program());
        command.args(&self.arguments);
        command
    }

    fn program(&self) -> &str {
        self.program.as_deref().unwrap_or("kubectl")
    }

    /// Runs `kubectl` with `args` and returns its standard output.
    pub fn run(&self, args: &[&str], input: Option<String>) -> Result<Vec<u8>, KubectlError> {
        let program = self.program().to_owned();
        let timeout = self.timeout.unwrap_or(TIMEOUT);
        let mut command = self.command();
        command.args(args);
        let output = match bounded_command::output(
            &mut command,
            input.map_or(StdinSource::Inherit, StdinSource::Text),
            timeout,
        ) {
            Ok(output) => output,
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                return Err(KubectlError::Hangs {
                    program,
                    command: args[..args.len().min(2)].join(" "),
                    waited: timeout,
                });
            }
            Err(source) => return Err(KubectlError::Missing { program, source }),
        };
        if output.status.success() {
            return Ok(output.stdout);
        }
        Err(KubectlError::from_stderr(&output.stderr))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn pod(phase: &str, reason: &str, age: u64) -> Pod {
        let created = SystemTime::now() - Duration::from_secs(age);
        let created = humantime::format_rfc3339_seconds(created).to_string();
        let mut pod = json!({
            "metadata": {"name": "p", "creationTimestamp": created},
            "spec": {"nodeName": "a"},
            "status": {"phase": phase, "hostIP": "10.0.0.1"},
        });
        if !reason.is_empty() {
            pod["status"]["containerStatuses"] =
                json!([{"state": {"waiting": {"reason": reason}}}]);
        }
        longhaul_core::json::from_value(pod).unwrap()
    }

    /// Returns a `kubectl` that runs the shell command `usual` for a list in one namespace, and
    /// `all` for one in all namespaces. Its cluster has the node `a`, and no custom objects.
    pub(crate) fn stand_in(usual: &str, all: &str) -> Kubectl {
        let script = format!(
            r#"none() {{ echo '{{"items": []}}'; }}
            agent() {{ echo '{{"items": [{{"spec": {{"nodeName": "a"}}}}]}}'; }}
            fail() {{ echo "Error from server ($1): no" >&2; exit 1; }}
            case "$2 $3" in
                "pods --namespace") {usual};;
                "pods --all-namespaces") {all};;
                nodes*) echo '{{"items": [{{"metadata": {{"name": "a"}}}}]}}';;
                *) none;;
            esac"#
        );
        Kubectl {
            program: Some("sh".to_owned()),
            arguments: vec!["-c".to_owned(), script, "kubectl".to_owned()],
            timeout: None,
        }
    }

    #[test]
    fn finds_measuring_agents_in_any_namespace() {
        for (usual, all, expected) in [
            ("agent", "fail Timeout", Ok(1)),
            ("none", "agent", Ok(1)),
            ("fail Forbidden", "agent", Ok(1)),
            ("none", "fail Forbidden", Ok(0)),
            ("none", "fail Timeout", Err(RejectionReason::Other)),
            (
                "fail Forbidden",
                "fail Forbidden",
                Err(RejectionReason::Forbidden),
            ),
        ] {
            let nodes = stand_in(usual, all).measuring_nodes();
            let count = nodes
                .map(|nodes| nodes.len())
                .map_err(|error| error.reason());
            assert_eq!(count, expected, "{usual}, {all}");
        }
    }

    #[test]
    fn detects_starting_pods() {
        for (phase, reason, age, expected) in [
            ("Pending", "", 3, true),
            ("Pending", "ContainerCreating", 3, true),
            ("Pending", "ErrImagePull", 3, false),
            ("Pending", "ContainerCreating", 600, false),
            ("Running", "", 3, false),
        ] {
            let pod = pod(phase, reason, age);
            assert_eq!(is_starting(&pod), expected, "{pod:?}");
        }
    }

    #[test]
    fn lists_running_testbed_nodes_or_explains_why_none() {
        let node = json!({
            "metadata": {"name": "a", "uid": "7"},
            "spec": {"podCIDRs": ["10.244.0.0/24"]},
            "status": {"addresses": [
                {"type": "Hostname", "address": "a"},
                {"type": "InternalIP", "address": "10.0.0.1"},
                {"type": "InternalIP", "address": "fd00::1"},
            ]},
        });
        let expected = TestbedNode {
            name: "a".to_owned(),
            uid: "7".to_owned(),
            pod: "p".to_owned(),
            addresses: vec!["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()],
            pod_networks: vec!["10.244.0.0/24".to_owned()],
            row: None,
        };
        let nodes = [longhaul_core::json::from_value(node).unwrap()];
        assert_eq!(
            running(&[pod("Running", "", 3)], &nodes).unwrap(),
            [expected]
        );
        let stuck = running(&[pod("Pending", "ErrImagePull", 3)], &nodes).unwrap_err();
        let stuck = stuck.to_string();
        assert!(stuck.contains("(node a: Pending ErrImagePull)"), "{stuck}");
        assert!(matches!(running(&[], &[]), Err(KubectlError::NoTestbed)));
    }
}
