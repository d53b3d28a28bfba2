//! Generates the proxy's configuration and instance list from the `EndpointSlice`s of the Services
//! that opted in to load balancing. Performs no I/O.
//!
//! Kubernetes copies a Service's labels to its slices, so nothing else has to be watched.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointSlice};
use serde_json::{Value, json};

use super::qos_labels::{self, QOS_LABEL};

const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// Port at which proxies answer probes.
const PROBE_PORT: u16 = 9_091;
pub(crate) const PORT: u16 = 8_080;
/// Maximum length of an instance name.
const MAX_NAME_LEN: usize = 64;

/// Parses an `EndpointSlice` of API version `v1` or `v1beta1`.
pub(crate) fn read_slice(mut object: Value) -> serde_json::Result<EndpointSlice> {
    object["apiVersion"] = json!("discovery.k8s.io/v1");
    object["kind"] = json!("EndpointSlice");
    for endpoint in object["endpoints"].as_array_mut().into_iter().flatten() {
        if endpoint["nodeName"].is_null() {
            endpoint["nodeName"] = endpoint["topology"]["kubernetes.io/hostname"].take();
        }
    }
    longhaul_core::json::from_value(object)
}

/// Node-specific inputs for generating the proxy's configuration and instance list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeContext<'a> {
    pub instances_file: &'a str,
    /// Wildcard address to listen on, in a family that the kernel supports.
    pub any: IpAddr,
    /// True if the proxy's own address is an IPv6 address.
    pub has_ipv6: bool,
}

/// The proxy's configuration and instance list. They are written as JSON, which the proxy parses as
/// YAML.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ProxyFiles {
    /// The proxy's configuration; `None` while no Service has opted in.
    pub config: Option<Value>,
    pub instances: Value,
    /// The load-balancing settings in effect for each Service, keyed by `NAME.NAMESPACE`.
    pub settings: BTreeMap<String, Value>,
    pub problems: Vec<LabelProblem>,
}

/// A mistake in the labels of a `Service`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct LabelProblem {
    pub namespace: String,
    pub service: String,
    pub uid: String,
    /// Description of the mistake and of the fallback in use.
    pub note: String,
}

fn conditions(endpoint: &Endpoint) -> EndpointConditions {
    endpoint.conditions.clone().unwrap_or_default()
}

/// Returns `true` if the endpoint is ready for requests.
pub(crate) fn is_ready(endpoint: &Endpoint) -> bool {
    conditions(endpoint).ready.unwrap_or(true)
}

/// Returns `true` if the pod is terminating but still serving.
fn is_draining(endpoint: &Endpoint) -> bool {
    let conditions = conditions(endpoint);
    conditions.terminating == Some(true) && conditions.serving == Some(true)
}

fn is_ipv6(endpoint: &Endpoint) -> bool {
    // Only the first address matters, as Kubernetes reserves the others for future use.
    endpoint
        .addresses
        .first()
        .is_some_and(|address| address.contains(':'))
}

fn label<'a>(slice: &'a EndpointSlice, name: &str) -> &'a str {
    let labels = slice.metadata.labels.as_ref();
    labels
        .and_then(|labels| labels.get(name))
        .map_or("", String::as_str)
}

fn namespace(slice: &EndpointSlice) -> &str {
    slice.metadata.namespace.as_deref().unwrap_or_default()
}

fn fault(slice: &EndpointSlice, note: String) -> LabelProblem {
    let service = slice
        .metadata
        .owner_references
        .iter()
        .flatten()
        .find(|owner| owner.kind == "Service");
    LabelProblem {
        namespace: namespace(slice).to_owned(),
        service: label(slice, SERVICE_NAME).to_owned(),
        uid: service.map_or_else(String::new, |owner| owner.uid.clone()),
        note,
    }
}

/// Formats `address:port`, with brackets around an IPv6 address.
fn with_port(address: &str, port: impl std::fmt::Display) -> String {
    if address.contains(':') {
        format!("[{address}]:{port}")
    } else {
        format!("{address}:{port}")
    }
}

/// Generates the proxy's configuration and instance list from `slices`. `check` validates a
/// configuration, and `last` holds the settings that were previously in effect.
pub(crate) fn files(
    slices: &[EndpointSlice],
    context: &NodeContext<'_>,
    last: &BTreeMap<String, Value>,
    check: impl Fn(&Value) -> Result<(), String>,
) -> ProxyFiles {
    let mut services: BTreeMap<String, Vec<&EndpointSlice>> = BTreeMap::new();
    let mut proxies = Vec::new();
    for slice in slices {
        if label(slice, QOS_LABEL) == "proxies" {
            proxies.extend(&slice.endpoints);
        } else {
            let name = format!("{}.{}", label(slice, SERVICE_NAME), namespace(slice));
            services.entry(name).or_default().push(slice);
        }
    }
    let probes = probes(proxies, context);
    let mut settings = BTreeMap::new();
    let mut instances = Vec::new();
    let mut problems = Vec::new();
    for (name, slices) in services {
        // Kubernetes gives all slices of a service the same labels.
        let labels = slices[0].metadata.labels.clone().unwrap_or_default();
        let read = qos_labels::read(&name, &labels, last.get(&name), |service| {
            check(&config(context, std::slice::from_ref(service)))
        });
        problems.extend(read.faults.into_iter().map(|note| fault(slices[0], note)));
        if let Some(read) = read.settings {
            instances.extend(instances_of(&name, &slices, context, &probes));
            settings.insert(name, read);
        }
    }
    let services: Vec<Value> = settings.values().cloned().collect();
    ProxyFiles {
        config: (!services.is_empty()).then(|| config(context, &services)),
        instances: json!({ "apiVersion": "longhaul/v1", "instances": instances }),
        settings,
        problems,
    }
}

fn config(context: &NodeContext<'_>, services: &[Value]) -> Value {
    json!({
        "apiVersion": "longhaul/v1",
        "listen": SocketAddr::new(context.any, PORT).to_string(),
        "admin": "127.0.0.1:9090",
        "instances": context.instances_file,
        // Keeps serving until all nodes have switched to the replacement proxy.
        "timeouts": { "lameDuck": "5s" },
        "probes": { "listen": SocketAddr::new(context.any, PROBE_PORT).to_string(), "interval": "1s" },
        "services": services,
    })
}

/// Returns the address at which each node's proxy answers probes. During a rollout a node has two
/// proxies; the ready one is used.
fn probes<'a>(
    mut proxies: Vec<&'a Endpoint>,
    context: &NodeContext<'_>,
) -> BTreeMap<&'a String, String> {
    proxies.sort_by_key(|endpoint| (!is_ready(endpoint), is_ipv6(endpoint) != context.has_ipv6));
    let mut probes = BTreeMap::new();
    for endpoint in proxies {
        if let (Some(node), Some(address)) = (&endpoint.node_name, endpoint.addresses.first()) {
            probes
                .entry(node)
                .or_insert_with(|| with_port(address, PROBE_PORT));
        }
    }
    probes
}

/// Returns the instances of a service: its ready pods or, if there are none, the terminating pods
/// that still serve, like kube-proxy (KEP-1669). A dual-stack service has one slice per family; the
/// proxy's own family is preferred.
fn instances_of(
    name: &str,
    slices: &[&EndpointSlice],
    context: &NodeContext<'_>,
    probes: &BTreeMap<&String, String>,
) -> Vec<Value> {
    let mut endpoints = Vec::new();
    for slice in slices {
        if let Some(port) = slice.ports.iter().flatten().find_map(|port| port.port) {
            endpoints.extend(slice.endpoints.iter().map(|endpoint| (port, endpoint)));
        }
    }
    if endpoints.iter().any(|(_, endpoint)| is_ready(endpoint)) {
        endpoints.retain(|(_, endpoint)| is_ready(endpoint));
    } else {
        endpoints.retain(|(_, endpoint)| is_draining(endpoint));
    }
    endpoints.sort_by_key(|(_, endpoint)| is_ipv6(endpoint) != context.has_ipv6);
    let mut instances = BTreeMap::new();
    for (port, endpoint) in endpoints {
        let Some(address) = endpoint.addresses.first() else {
            continue;
        };
        let pod = endpoint
            .target_ref
            .as_ref()
            .and_then(|pod| pod.name.as_ref())
            .filter(|pod| (1..=MAX_NAME_LEN).contains(&pod.len()))
            .unwrap_or(address);
        let mut instance =
            json!({ "name": pod, "service": name, "address": with_port(address, port) });
        if let Some(probe) = endpoint
            .node_name
            .as_ref()
            .and_then(|node| probes.get(node))
        {
            instance["probe"] = json!(probe);
        }
        instances.entry(pod).or_insert(instance);
    }
    instances.into_values().collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_dataplane::proxy::{parse, parse_instances};
    use std::net::Ipv6Addr;

    fn slice(name: &str, labels: &[(&str, &str)], endpoints: &Value) -> EndpointSlice {
        let mut labels: BTreeMap<&str, &str> = labels.iter().copied().collect();
        labels.insert(SERVICE_NAME, name);
        let metadata = json!({"name": name, "namespace": "default", "labels": labels});
        read_slice(json!({"metadata": metadata, "endpoints": endpoints, "ports": [{"port": 80}]}))
            .unwrap()
    }

    const OPT_IN: (&str, &str) = (QOS_LABEL, "true");
    const SETUP: NodeContext<'_> = NodeContext {
        instances_file: "instances.json",
        any: IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        has_ipv6: false,
    };

    fn files_of(slices: &[EndpointSlice]) -> ProxyFiles {
        files(slices, &SETUP, &BTreeMap::new(), check)
    }

    fn check(config: &Value) -> Result<(), String> {
        parse("proxy.json", &config.to_string())
            .map(drop)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn proxy_config_lists_services_and_ready_pods() {
        let proxies = json!([{"addresses": ["10.1.0.9"], "nodeName": "n1"}, {"addresses": ["fd00::9"], "nodeName": "n2"}]);
        let pods = json!([
            {"addresses": ["10.1.0.1"], "nodeName": "n1", "targetRef": {"name": "a"}},
            {"addresses": ["10.2.0.1"], "topology": {"kubernetes.io/hostname": "n2"}, "conditions": {"ready": true}},
            {"addresses": ["10.2.0.2"], "conditions": {"ready": false}},
        ]);
        let slices = [
            slice("longhaul-proxy", &[(QOS_LABEL, "proxies")], &proxies),
            slice("detect", &[OPT_IN, ("longhaul.dev/within", "50ms")], &pods),
            slice("other", &[OPT_IN, ("longhaul.dev/policy", "best")], &pods),
        ];
        let generated = files_of(&slices);
        let config = parse("proxy.json", &generated.config.unwrap().to_string()).unwrap();
        let within = config
            .services
            .iter()
            .map(|(name, service)| format!("{name} {}", service.qos.within));
        assert_eq!(
            within.collect::<Vec<_>>(),
            ["detect.default 50ms", "other.default 80ms"]
        );
        let [problem] = &generated.problems[..] else {
            panic!("{:?}", generated.problems)
        };
        assert!(
            problem.service == "other" && problem.note.contains("`best`"),
            "{problem:?}"
        );
        let instances =
            parse_instances("instances.json", &generated.instances.to_string()).unwrap();
        let detect = instances
            .iter()
            .filter(|instance| instance.service == "detect.default");
        let described = detect.map(|instance| {
            format!(
                "{} {} {}",
                instance.name,
                instance.address,
                instance.probe.unwrap()
            )
        });
        let first = "10.2.0.1 10.2.0.1:80 [fd00::9]:9091";
        assert_eq!(
            described.collect::<Vec<_>>(),
            [first, "a 10.1.0.1:80 10.1.0.9:9091"]
        );
        assert_eq!(files_of(&slices[..1]).config, None);
        let empty = slice("detect", &[OPT_IN], &json!(null));
        assert_eq!(files_of(&[empty]).instances["instances"], json!([]));
    }

    fn pod(name: &str, address: &str, conditions: &Value) -> Value {
        json!({"addresses": [address], "targetRef": {"name": name}, "conditions": conditions})
    }

    #[test]
    fn selects_pods_like_kube_proxy() {
        let ready = json!({"ready": true, "serving": true, "terminating": false});
        let ending = json!({"ready": false, "serving": true, "terminating": true});
        let ended = json!({"ready": false, "serving": false, "terminating": true});
        let starting = json!({"ready": false, "serving": false, "terminating": false});
        let [old, new] = ["10.0.0.1", "fd00::1"].map(|address| {
            let pods = json!([pod("a", address, &ready)]);
            slice("detect", &[OPT_IN], &pods)
        });
        for (slices, has_ipv6, expected) in [
            ([old.clone(), new.clone()], false, &["10.0.0.1:80"][..]),
            ([new.clone(), old.clone()], false, &["10.0.0.1:80"]),
            ([old, new.clone()], true, &["[fd00::1]:80"]),
            // If there is only one address family, it is used regardless of the proxy's family.
            ([new.clone(), new], false, &["[fd00::1]:80"]),
        ] {
            let context = NodeContext { has_ipv6, ..SETUP };
            let generated = files(&slices, &context, &BTreeMap::new(), check);
            assert_eq!(addresses(&generated), expected);
        }
        for (conditions, expected) in [
            ([&ready, &ending], &["10.0.0.1:80"][..]),
            ([&starting, &ending], &["10.0.0.2:80"]),
            ([&ending, &ending], &["10.0.0.1:80", "10.0.0.2:80"]),
            ([&starting, &ended], &[]),
        ] {
            let pods = json!([
                pod("a", "10.0.0.1", conditions[0]),
                pod("b", "10.0.0.2", conditions[1])
            ]);
            let generated = files_of(&[slice("detect", &[OPT_IN], &pods)]);
            assert_eq!(addresses(&generated), expected, "{conditions:?}");
        }
    }

    fn addresses(generated: &ProxyFiles) -> Vec<&str> {
        generated.instances["instances"]
            .as_array()
            .unwrap()
            .iter()
            .map(|instance| instance["address"].as_str().unwrap())
            .collect()
    }
}
