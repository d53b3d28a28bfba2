//! Cluster access for the CLI through the user's own `kubectl`, with its contexts and credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::delays::{DELAYS_PLURAL, Declared};
use super::lifetime::instant;
use super::objects::{GROUP, PLURAL, Row, read_row};
use longhaul_testbed::process::{self, Input};

/// Namespace and application name of the testbed's pods.
pub(crate) const TESTBED: &str = "longhaul-testbed";
/// Name of the agent container in the pods of the testbed and of the agents that delay pods.
const CONTAINER: &str = "agent";
/// Part of `kubectl`'s error message for a kind that the cluster does not know.
pub(crate) const UNKNOWN_KIND: &str = "the server doesn't have a resource type";
/// Default timeout for a `kubectl` command.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Maximum age at which a pod counts as starting, and the timeout for waiting for it.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Polling interval while pods are starting.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Values of a container's `waiting.reason` that indicate a normal start.
const ABOUT_TO_START: [&str; 3] = ["", "ContainerCreating", "PodInitializing"];
/// Maximum number of object names per command.
const BATCH_SIZE: usize = 500;

/// Error from querying a cluster through `kubectl`.
#[derive(Debug, thiserror::Error)]
pub enum KubectlError {
    #[error(
        "cannot start `{program}`: {source}; install kubectl, or set LONGHAUL_KUBECTL to its path"
    )]
    Missing { program: String, source: io::Error },
    #[error("{0}")]
    Failed(String),
    #[error(
        "this cluster has no running pods of a testbed; start them: longhaul manifests testbed | kubectl apply -f -"
    )]
    NoTestbed,
    #[error(
        "the pods of the testbed do not run ({0}); see: kubectl --namespace longhaul-testbed describe pods"
    )]
    Stuck(String),
    #[error("no node of the cluster matches `{0}`; see: kubectl get nodes --show-labels")]
    NoNodes(String),
    #[error(
        "`{program} {command}` has not ended after {} s; run it yourself to see what it waits for, such as a log-in, or allow more \
         time: LONGHAUL_KUBECTL_TIMEOUT=5m", .waited.as_secs()
    )]
    Hangs {
        program: String,
        /// The first arguments of the `kubectl` command.
        command: String,
        waited: Duration,
    },
    #[error("cannot read the cluster's objects: {0}; does it run a later longhaul?")]
    Malformed(serde_json::Error),
}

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
struct List<T> {
    items: Vec<T>,
}

/// Returns the string at a JSON pointer, or `""` if there is none.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// Returns the name of the node that a pod is scheduled on.
pub(crate) fn node_name(pod: &Value) -> &str {
    text(pod, "/spec/nodeName")
}

fn is_new(object: &Value) -> bool {
    instant(text(object, "/metadata/creationTimestamp")).is_some_and(|created| {
        let age = SystemTime::now().duration_since(created);
        age.unwrap_or_default() < START_TIMEOUT
    })
}

pub(crate) fn is_ending(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

fn is_running(pod: &Value) -> bool {
    text(pod, "/status/phase") == "Running" && !is_ending(pod)
}

/// Returns the most informative waiting reason of a pod's containers, or `""`.
fn waiting_reason(pod: &Value) -> &str {
    pod["status"]["containerStatuses"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|container| text(container, "/state/waiting/reason"))
        .max_by_key(|reason| (!ABOUT_TO_START.contains(reason), !reason.is_empty()))
        .unwrap_or_default()
}

pub(crate) fn is_starting(pod: &Value) -> bool {
    !is_running(pod)
        && !is_ending(pod)
        && is_new(pod)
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
}

/// Returns the nodes with a running testbed pod, sorted by name. Fails if there are none.
fn running(pods: &[Value], nodes: &[Value]) -> Result<Vec<TestbedNode>, KubectlError> {
    let nodes: BTreeMap<&str, &Value> = nodes.iter().map(|node| (name(node), node)).collect();
    let mut found: Vec<TestbedNode> = Vec::new();
    for pod in pods.iter().filter(|pod| is_running(pod)) {
        let node = nodes.get(node_name(pod));
        let address = text(pod, "/status/hostIP").parse();
        if let (Some(node), Ok(address)) = (node, address) {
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
    let phase = text(stuck, "/status/phase");
    let why = format!("node {node}: {phase} {}", waiting_reason(stuck));
    Err(KubectlError::Stuck(why.trim_end().to_owned()))
}

fn testbed_node(pod: &Value, node: &Value, address: IpAddr) -> TestbedNode {
    let others = node["status"]["addresses"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|entry| entry["type"] == "InternalIP")
        .filter_map(|entry| text(entry, "/address").parse().ok());
    let networks = node["spec"]["podCIDRs"].as_array().into_iter().flatten();
    TestbedNode {
        name: name(node).to_owned(),
        uid: text(node, "/metadata/uid").to_owned(),
        pod: name(pod).to_owned(),
        addresses: std::iter::once(address)
            .chain(others.filter(|other| *other != address))
            .collect(),
        pod_networks: networks
            .filter_map(|network| Some(network.as_str()?.to_owned()))
            .collect(),
    }
}

impl Kubectl {
    /// Reads the `NodeLatencies` objects of all nodes, skipping those that cannot be parsed.
    pub fn latencies(&self) -> Result<Vec<Row>, KubectlError> {
        let objects = self.list(&[&format!("{PLURAL}.{GROUP}")])?;
        Ok(objects
            .iter()
            .filter_map(|object| read_row(object).0)
            .collect())
    }

    /// Returns the names of the nodes that have a measuring agent, whether or not it is running
    /// yet.
    pub fn measuring_nodes(&self) -> Result<BTreeSet<String>, KubectlError> {
        let selector = "--selector=app.kubernetes.io/name=longhaul-agent";
        let pods = self.list(&["pods", "--namespace=longhaul", selector])?;
        // The pods of a deleted node are still listed for a while.
        let nodes: BTreeSet<String> = self
            .list(&["nodes"])?
            .iter()
            .map(|node| name(node).to_owned())
            .collect();
        let mut measuring: BTreeSet<String> =
            pods.iter().map(|pod| node_name(pod).to_owned()).collect();
        measuring.retain(|node| nodes.contains(node));
        Ok(measuring)
    }

    /// Lists the testbed's nodes that match the optional label selector, sorted by name. Waits for
    /// pods that are starting.
    pub fn testbed(&self, selector: Option<&str>) -> Result<Vec<TestbedNode>, KubectlError> {
        let start = Instant::now();
        loop {
            let mut pods = self.pods_of_set(TESTBED)?;
            let nodes = match selector {
                Some(selector) => self.list(&["nodes", "--selector", selector])?,
                None => self.list(&["nodes"])?,
            };
            if let Some(selector) = selector.filter(|_| nodes.is_empty()) {
                return Err(KubectlError::NoNodes(selector.to_owned()));
            }
            let names: BTreeSet<&str> = nodes.iter().map(name).collect();
            pods.retain(|pod| names.contains(node_name(pod)));
            let is_starting =
                pods.iter().any(is_starting) || (pods.is_empty() && self.is_new_testbed());
            if !is_starting || start.elapsed() >= START_TIMEOUT {
                return running(&pods, &nodes);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Lists the agent pods of the manifest set `set`. Looks in the namespace of the same name
    /// first, then in all namespaces.
    pub(crate) fn pods_of_set(&self, set: &str) -> Result<Vec<Value>, KubectlError> {
        let selector = format!("--selector=app.kubernetes.io/name={set}");
        match self.list(&["pods", "--namespace", set, &selector]) {
            Ok(pods) if !pods.is_empty() => Ok(pods),
            usual => self
                .list(&["pods", "--all-namespaces", &selector])
                .or(usual),
        }
    }

    /// Returns the `kubectl exec` command line for the agent pods of the manifest set `set`, up to
    /// but excluding the pod name.
    pub(crate) fn exec_in_set(&self, set: &str) -> Result<Vec<String>, KubectlError> {
        let pods = self.pods_of_set(set)?;
        Ok(self.exec_in(
            pods.first()
                .map_or(set, |pod| text(pod, "/metadata/namespace")),
        ))
    }

    /// Returns `true` if the testbed was installed so recently that its pods may be missing.
    fn is_new_testbed(&self) -> bool {
        let sets = self.list(&["daemonsets", "--namespace", TESTBED]);
        sets.is_ok_and(|sets| sets.iter().any(is_new))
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
                    .map(|pod| (node_name(pod).to_owned(), name(pod).to_owned()))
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

    /// Returns the ports of the API server.
    pub fn server_ports(&self) -> Result<Vec<u16>, KubectlError> {
        let endpoints = "get endpoints kubernetes --namespace=default --output=json";
        let found: Value = self.read(&endpoints.split(' ').collect::<Vec<_>>())?;
        Ok(found["subsets"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|subset| subset["ports"].as_array())
            .flatten()
            .filter_map(|port| u16::try_from(port["port"].as_u64()?).ok())
            .collect())
    }

    /// Reads the `NodeDelays` objects of all nodes. Returns an empty list if the cluster lacks the
    /// kind.
    pub fn delays(&self) -> Result<Vec<Declared>, KubectlError> {
        let kind = format!("{DELAYS_PLURAL}.{GROUP}");
        match self.list(&[&kind]) {
            Ok(list) => list
                .into_iter()
                .map(Declared::read)
                .collect::<Result<_, _>>()
                .map_err(KubectlError::Malformed),
            Err(KubectlError::Failed(message)) if message.contains(UNKNOWN_KIND) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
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
    pub(crate) fn list(&self, args: &[&str]) -> Result<Vec<Value>, KubectlError> {
        let args = [&["get"], args, &["--output=json"]].concat();
        Ok(self.read::<List<Value>>(&args)?.items)
    }

    fn read<T: DeserializeOwned>(&self, args: &[&str]) -> Result<T, KubectlError> {
        serde_json::from_slice(&self.run(args, None)?).map_err(KubectlError::Malformed)
    }

    fn program(&self) -> &str {
        self.program.as_deref().unwrap_or("kubectl")
    }

    /// Runs `kubectl` with `args` and returns its standard output.
    #[doc(hidden)]
    pub fn run(&self, args: &[&str], input: Option<String>) -> Result<Vec<u8>, KubectlError> {
        let program = self.program().to_owned();
        let timeout = self.timeout.unwrap_or(TIMEOUT);
        let mut command = Command::new(&program);
        command.args(&self.arguments).args(args);
        let output = match process::output(
            &mut command,
            input.map_or(Input::Inherit, Input::Text),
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
        let message = String::from_utf8_lossy(&output.stderr);
        let message = message.trim();
        // Suggest what to install if the server lacks the kind.
        let remedy = if !message.contains(UNKNOWN_KIND) {
            ""
        } else if message.contains(DELAYS_PLURAL) {
            "; install the testbed first: longhaul manifests testbed | kubectl apply -f -"
        } else {
            "; install the agents first: longhaul manifests measure | kubectl apply -f -"
        };
        Err(KubectlError::Failed(format!("kubectl: {message}{remedy}")))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn pod(phase: &str, reason: &str, age: u64) -> Value {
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
        pod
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
            assert_eq!(is_starting(&pod), expected, "{pod}");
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
        };
        let nodes = [node];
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
