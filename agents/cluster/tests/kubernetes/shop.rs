//! A sample application of three nginx Deployments (front → cart → store), and a load generator for
//! it.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Finished, list, start};

/// The name and fixed cluster IP of each service. The IPs are needed because the cluster has no
/// DNS.
pub(crate) const SERVICES: [(&str, &str); 3] = [
    ("front", "10.96.0.11"),
    ("cart", "10.96.0.12"),
    ("store", "10.96.0.13"),
];
pub(crate) const PORT: u16 = 8080;

/// How the pods of `cart` behave when they run on n1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnFirstNode {
    Normal,
    NeverReady,
    /// Every response is delayed by 200 ms.
    Slow,
    /// The pod is ready, but answers every request with an error.
    Failing,
}

fn configuration(next: Option<&str>, behaviour: OnFirstNode) -> String {
    let answer = match next {
        _ if behaviour == OnFirstNode::Failing => "return 503;",
        Some(_) => {
            "proxy_pass http://next; proxy_http_version 1.1; proxy_set_header Connection '';"
        }
        None => "return 200 'in stock';",
    };
    let delay = match behaviour {
        OnFirstNode::Slow => "auth_request /refuse; auth_delay 200ms; error_page 401 = @answer;",
        _ => "",
    };
    let ready = if behaviour == OnFirstNode::NeverReady {
        503
    } else {
        200
    };
    let next = next.unwrap_or("127.0.0.1");
    format!(
        "daemon off; pid /tmp/pid; events {{}}
         http {{
           access_log off; keepalive_requests 1000000;
           client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp;
           uwsgi_temp_path /tmp; scgi_temp_path /tmp;
           upstream next {{ server {next}:{PORT}; keepalive 16; keepalive_requests 1000000; }}
           server {{
             listen {PORT};
             location / {{ {delay} {answer} }}
             location @answer {{ {answer} }}
             location /refuse {{ return 401; }}
             location /ready {{ return {ready}; }}
           }}
         }}"
    )
}

/// Builds the `ConfigMap` with the per-node nginx configuration of the service at `index`.
pub(crate) fn config_map(index: usize, on_first_node: OnFirstNode) -> Value {
    let next = SERVICES.get(index + 1).map(|(_, address)| *address);
    let normal = configuration(next, OnFirstNode::Normal);
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": SERVICES[index].0, "namespace": "shop"},
        "data": {"n1": configuration(next, on_first_node), "n2": normal, "n3": normal},
    })
}

fn workload(name: &str, address: &str) -> [Value; 3] {
    let metadata = json!({"name": name, "namespace": "shop"});
    let labels = json!({"app": name});
    // The `emptyDir` holds only temporary files.
    let annotations = json!({"longhaul.dev/local-data": "discard"});
    let container = json!({
        "name": "nginx",
        "image": "localhost/nginx:1",
        "imagePullPolicy": "Never",
        "args": ["-c", "/nginx.conf"],
        "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "volumeMounts": [
            {"name": "configuration", "mountPath": "/nginx.conf", "subPathExpr": "$(NODE)"},
            {"name": "tmp", "mountPath": "/tmp"},
        ],
        "resources": {"requests": {"cpu": "50m", "memory": "16Mi"}},
        "readinessProbe": {"httpGet": {"path": "/ready", "port": PORT}, "periodSeconds": 1, "timeoutSeconds": 10},
        // kube-proxy takes seconds to update its rules on a busy machine.
        "lifecycle": {"preStop": {"sleep": {"seconds": 4}}},
    });
    let pod = json!({
        "securityContext": {"runAsUser": 1000},
        "automountServiceAccountToken": false,
        "containers": [container],
        "volumes": [{"name": "configuration", "configMap": {"name": name}}, {"name": "tmp", "emptyDir": {}}],
    });
    [
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {
            "selector": labels, "clusterIP": address, "ports": [{"name": "http", "port": PORT}],
        }}),
        json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": {
            "selector": {"matchLabels": labels}, "minAvailable": 1,
        }}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
        }}),
    ]
}

/// Returns the Services, disruption budgets and Deployments.
pub(crate) fn manifests() -> Value {
    list(
        SERVICES
            .iter()
            .flat_map(|(name, address)| workload(name, address)),
    )
}

/// Starts a three-node cluster with the application's nginx image on every node.
pub(crate) fn start_with_nginx() -> Option<Cluster> {
    let nginx = PathBuf::from("/usr/sbin/nginx");
    if !nginx.exists() {
        longhaul_harness::skip("nginx is missing");
        return None;
    }
    start(3, "services", &[("localhost/nginx:1", nginx)])
}

/// Starts a cluster with `front` on n1, `cart` on n2 and `store` on n3, and installs the given
/// manifest sets.
pub(crate) fn start_shop(sets: &[&str]) -> Option<Cluster> {
    let cluster = start_with_nginx()?;
    cluster.kubectl("create namespace shop");
    cluster.eventually("the namespace has its account", || {
        cluster
            .try_kubectl("get serviceaccount default --namespace=shop")
            .is_success()
    });
    cluster.kubectl("cordon n1 n2 n3");
    for (index, (name, address)) in SERVICES.iter().enumerate() {
        let node = format!("n{}", index + 1);
        cluster.kubectl(&format!("uncordon {node}"));
        cluster.apply(config_map(index, OnFirstNode::Normal));
        cluster.apply(list(workload(name, address).into_iter()));
        cluster.eventually("the pod is scheduled", || cluster.nodes_of(name) == node);
        cluster.kubectl(&format!("cordon {node}"));
    }
    cluster.kubectl("uncordon n1 n2 n3");
    for set in sets {
        cluster.install(set);
    }
    let url = format!("http://{}:{PORT}/", SERVICES[0].1);
    cluster.eventually("the shop answers", || {
        cluster.on("n1", &format!("curl -sf -m 2 {url}")).stdout == "in stock"
    });
    Some(cluster)
}

impl Cluster {
    /// Returns the nodes of all pods of a workload, including terminating ones.
    pub(crate) fn nodes_of(&self, workload: &str) -> String {
        self.field(&pods(workload), ".items[*].spec.nodeName")
    }

    /// Waits until a workload has exactly one pod, which is ready and owned only by a `ReplicaSet`.
    /// Returns the pod's name.
    pub(crate) fn settled_pod(&self, workload: &str) -> String {
        self.eventually("the workload has one owned, ready pod", || {
            self.field(
                &pods(workload),
                ".items[*].metadata.ownerReferences[*].kind",
            ) == "ReplicaSet"
                && self.field(
                    &pods(workload),
                    ".items[*].status.containerStatuses[*].ready",
                ) == "true"
        });
        self.field(&pods(workload), ".items[*].metadata.name")
    }

    /// Sets the behaviour of `cart` pods that start on n1 from now on.
    pub(crate) fn configure_cart(&self, behaviour: OnFirstNode) {
        self.apply(config_map(1, behaviour));
    }

    pub(crate) fn move_pod(&self, arguments: &str) -> Finished {
        self.longhaul(&format!("move --kube --namespace shop {arguments}"))
    }

    pub(crate) fn wait_for_rescheduler(&self) {
        self.eventually("the rescheduler is ready", || {
            let deployment = "deployment longhaul-rescheduler --namespace=longhaul-rescheduler";
            self.field(deployment, ".status.readyReplicas") == "1"
        });
    }

    /// Runs `work` on a new thread in a network namespace.
    pub(crate) fn spawn_in<T: Send + 'static>(
        namespace: &std::path::Path,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let namespace = File::open(namespace).unwrap();
        thread::spawn(move || {
            setns(namespace, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        })
    }
}

fn pods(workload: &str) -> String {
    format!("pods --namespace=shop --selector=app={workload}")
}

/// The response time of a request, or why it failed.
type Outcome = Result<Duration, String>;

/// A background load of 50 requests per second from n1 to `front`, each on a new connection. It
/// runs for at most 30 minutes.
pub(crate) struct Load {
    outcomes: Arc<Mutex<Vec<Outcome>>>,
    is_stopped: Arc<AtomicBool>,
    clients: Vec<JoinHandle<()>>,
}

impl Load {
    const CLIENTS: u32 = 15;
    const INTERVAL: Duration = Duration::from_millis(300);

    pub(crate) fn start(cluster: &Cluster) -> Self {
        let mut load = Self {
            outcomes: Arc::default(),
            is_stopped: Arc::default(),
            clients: Vec::new(),
        };
        for client in 0..Self::CLIENTS {
            let outcomes = Arc::clone(&load.outcomes);
            let is_stopped = Arc::clone(&load.is_stopped);
            load.clients
                .push(Cluster::spawn_in(&cluster.namespace("n1"), move || {
                    thread::sleep(Self::INTERVAL * client / Self::CLIENTS);
                    for _ in (0..6_000).take_while(|_| !is_stopped.load(Ordering::Relaxed)) {
                        let start = Instant::now();
                        let outcome = request().map(|()| start.elapsed());
                        outcomes.lock().unwrap().push(outcome);
                        thread::sleep(Self::INTERVAL.saturating_sub(start.elapsed()));
                    }
                }));
        }
        load
    }

    /// Fails if a request has been lost. Returns the number of requests.
    #[track_caller]
    pub(crate) fn assert_lossless(&self) -> usize {
        let outcomes = self.outcomes.lock().unwrap().clone();
        let lost: Vec<&String> = outcomes
            .iter()
            .filter_map(|outcome| outcome.as_ref().err())
            .collect();
        assert!(
            !outcomes.is_empty() && lost.is_empty(),
            "of {}: {lost:?}",
            outcomes.len()
        );
        outcomes.len()
    }

    /// Waits for 100 more requests, and returns the index of the first.
    pub(crate) fn wait_for_requests(&self, cluster: &Cluster) -> usize {
        let first = self.outcomes.lock().unwrap().len();
        cluster.eventually("there are requests", || {
            self.outcomes.lock().unwrap().len() >= first + 100
        });
        first
    }

    /// Returns the shortest response time of the next 100 requests, in milliseconds. The minimum is
    /// used because a busy machine can only make requests slower.
    pub(crate) fn next_fastest_ms(&self, cluster: &Cluster) -> f64 {
        let first = self.wait_for_requests(cluster);
        let outcomes = self.outcomes.lock().unwrap();
        outcomes[first..]
            .iter()
            .flatten()
            .min()
            .unwrap()
            .as_secs_f64()
            * 1e3
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        for client in self.clients.drain(..) {
            let _ = client.join();
        }
    }
}

fn request() -> Result<(), String> {
    let timeout = Duration::from_secs(20);
    let front = SocketAddr::new(SERVICES[0].1.parse().unwrap(), PORT);
    let mut response = String::new();
    TcpStream::connect_timeout(&front, timeout)
        .and_then(|mut stream| {
            stream.set_read_timeout(Some(timeout))?;
            stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
            stream.read_to_string(&mut response)
        })
        .map_err(|error| error.to_string())?;
    if response.ends_with("in stock") {
        Ok(())
    } else {
        Err(response.lines().next().unwrap_or_default().to_owned())
    }
}
