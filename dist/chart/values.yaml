# Container image of longhaul, in a registry that the nodes reach.
image: IMAGE

# Sets of objects, as `longhaul manifests SET` prints them.
measure: true
testbed: false
cronjob: false
pods: false
proxy: false
scheduler: false
traffic: false
rescheduler: false
# These add to `measure`.
metrics: false
network-topology: false
node-labels: false
own-node-only: false

# Time between measurements, in seconds; `auto` follows the number of nodes.
interval: auto
# For the set `cronjob`, which needs `testbed`: the options of `longhaul manifests cronjob`.
cronjobSchedule: "*/5 * * * *"
cronjobFor: 1h
cronjobMap: ""
cronjobGenerator: ""
cronjobRecording: true
# The content of matrix.csv, as from --set-file. If it is empty, create the ConfigMap `matrix` yourself.
cronjobMatrix: ""
# Of the version of the cluster; for the set `scheduler`.
schedulerImage: registry.k8s.io/kube-scheduler:v1.34.0
# For the set `rescheduler`: the namespaces in which it may move pods, and the Prometheus of a mesh as NAMESPACE/SERVICE:PORT
# or a URL, each with an optional path. Without a Prometheus it needs the set `traffic`.
reschedulerNamespaces: [default]
reschedulerPrometheus: ""
# A Secret in the rescheduler's namespace with any of token, username, password, headers, ca.crt, tls.crt and tls.key.
reschedulerPrometheusSecret: ""
# For a store with several clusters: LABEL=NAME, or all.
reschedulerPrometheusCluster: ""
# A ConfigMap in the rescheduler's namespace with your own queries.yaml.
reschedulerPrometheusQueries: ""

# Namespace of the set `measure`, and the beginning of those of the others: longhaul-testbed, longhaul-pods and so on.
namespace: longhaul
# These are added to the pods of all sets.
tolerations: []
nodeSelector: {}
imagePullSecrets: []
# Requests and limits that replace those of every container but the guards.
resources: {}
# CPU request of the agents of `testbed` and `pods`, such as 500m. If set, the CPU values of `resources` do not apply to them.
delayCpuRequest: ""

# Limits the connections to longhaul's pods: see SECURITY.md. The lists hold peers of a NetworkPolicy, and an empty one allows all.
networkPolicy:
  enabled: false
  # Sources of the API server's calls to the webhook and the traffic agents, such as [{ipBlock: {cidr: 10.0.0.0/28}}].
  apiServerFrom: []
  metricsFrom: []

# Objects for the Prometheus Operator. They need the set `metrics`.
serviceMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
