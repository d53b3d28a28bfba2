//! Recognises pods whose data would not survive a move. Performs no I/O.

use std::fmt;

use serde_json::Value;

use super::pod::Pod;
use super::snapshot::ClusterSnapshot;

/// Volume types whose contents are deleted with the pod.
const POD_VOLUMES: [&str; 3] = ["emptyDir", "ephemeral", "csi"];

/// Name prefixes of the scratch volumes that meshes and secret stores inject.
const INJECTED_VOLUMES: [&str; 9] = [
    "istio-",
    "workload-socket",
    "workload-certs",
    "credential-socket",
    "linkerd-",
    "kuma-",
    "consul-connect-",
    "vault-",
    "opentelemetry-auto-instrumentation",
];

/// Words in the names of databases, caches and message brokers.
const STORE_NAMES: &str = "activemq arangodb artemis cache cassandra clickhouse cockroach consul \
    couchbase couchdb database db dragonfly elasticsearch etcd hazelcast influxdb jaeger kafka \
    keydb loki mariadb memcached minio mongo mongod mongodb mosquitto mssql mysql mysqld nats \
    neo4j opensearch postgis postgres postgresql prometheus pulsar qdrant rabbitmq redis redpanda \
    scylla solr timescaledb valkey zipkin zookeeper";

/// The default ports of such programs.
const STORE_PORTS: [u64; 14] = [
    1433, 1883, 2181, 2379, 3306, 4222, 5432, 5672, 5984, 6379, 9042, 11211, 26257, 27017,
];

/// The data that a pod's replacement would start without.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalData {
    /// The names of the volumes that are deleted with the pod.
    Volumes(Vec<String>),
    /// The word in a name, image or command that suggests a store.
    Store(&'static str),
    /// The port that suggests a store.
    Port(u64),
}

impl fmt::Display for LocalData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Volumes(names) => {
                let plural = if names.len() == 1 { "" } else { "s" };
                write!(
                    f,
                    "the files in its local volume{plural} `{}`",
                    names.join("`, `")
                )
            }
            Self::Store(word) => write!(
                f,
                "the data in its container (`{word}` suggests a data store)"
            ),
            Self::Port(port) => write!(
                f,
                "the data in its container (port {port} suggests a data store)"
            ),
        }
    }
}

impl ClusterSnapshot {
    /// Returns the data that moving a pod may lose, whether or not its owner has consented.
    pub(crate) fn local_data(&self, pod: &Pod) -> Option<LocalData> {
        let (_, workload) = pod.workload();
        let template = &self.deployment(workload)?.spec.template["spec"];
        let volumes: Vec<String> = (pod.spec.volumes.iter())
            .filter(|volume| {
                let mut sources = POD_VOLUMES.iter().filter_map(|kind| volume.get(*kind));
                sources.any(|source| source["readOnly"] != true)
            })
            .filter_map(|volume| volume.get("name")?.as_str())
            .filter(|name| {
                items(&template["volumes"]).any(|volume| volume["name"] == *name)
                    || !INJECTED_VOLUMES
                        .iter()
                        .any(|prefix| name.starts_with(prefix))
            })
            .map(str::to_owned)
            .collect();
        if !volumes.is_empty() {
            return Some(LocalData::Volumes(volumes));
        }
        let containers = &template["containers"];
        let name = items(containers)
            .flat_map(|container| {
                [
                    &container["image"],
                    &container["command"][0],
                    &container["name"],
                ]
            })
            .filter_map(|text| text.as_str()?.rsplit('/').next())
            .chain([workload])
            .find_map(store_name);
        let service_ports = (self.services.iter())
            .filter(|service| service.selects(&pod.metadata.labels))
            .flat_map(|service| &service.spec.ports)
            .map(|port| u64::from(port.port));
        let port = items(containers)
            .flat_map(|container| items(&container["ports"]))
            .filter_map(|port| port["containerPort"].as_u64())
            .chain(service_ports)
            .find(|port| STORE_PORTS.contains(port));
        name.map(LocalData::Store).or(port.map(LocalData::Port))
    }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn store_name(text: &str) -> Option<&'static str> {
    text.split(|c: char| !c.is_ascii_alphanumeric())
        .find_map(|word| STORE_NAMES.split(' ').find(|name| *name == word))
}
