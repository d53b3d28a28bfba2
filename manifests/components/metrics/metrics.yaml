# Has refresh serve http://longhaul-metrics.longhaul:9100/metrics. Without this ConfigMap it listens on no such port.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-metrics
  namespace: default
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
data:
  # Round trips of each pair of nodes, in clusters of up to 100 nodes.
  pairs: "true"
---
# For the metrics of declared delays.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: longhaul-metrics
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
rules:
  - apiGroups: [longhaul.dev]
    resources: [nodedelays, poddelays]
    verbs: [list]
  # The agents' tolerations tell which new nodes should have delays.
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [longhaul-testbed]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: longhaul-metrics
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: longhaul-metrics
subjects:
  - kind: ServiceAccount
    name: longhaul-refresh
    namespace: longhaul
---
# Rules for Prometheus.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-alerts
  namespace: default
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: "0.9.0-dev"}
data:
  longhaul.rules.yaml: |
    groups:
      - name: longhaul
        rules:
          - alert: LonghaulDelaysNotEffective
            expr: longhaul_delays_effective == 0
            for: 2m
            annotations:
              summary: Node {{ $labels.node }} should have delays and lacks them; see `longhaul status --kube`.
          - alert: LonghaulMetricsAbsent
            expr: absent(longhaul_node_missing)
            for: 5m
            annotations:
              summary: Latency metrics are missing; check the Deployment longhaul-refresh and its scrape target.
          - alert: LonghaulNodeNotMeasured
            expr: longhaul_node_missing == 1
            for: 30m
            annotations:
              summary: Node {{ $labels.node }} has no recent or complete measurement of latencies.
          - alert: LonghaulPodDelaysNotEffective
            expr: longhaul_pod_delays_applied == 0 or longhaul_pod_delays_effective == 0
            for: 5m
            annotations:
              summary: The pods of PodDelays {{ $labels.object_namespace }}/{{ $labels.object }} are not delayed as it says.
          - alert: LonghaulPacketLoss
            expr: longhaul_lost_probes > 0
            for: 30m
            annotations:
              summary: Probes of node {{ $labels.node }} have been lost in every measurement for half an hour.
          - alert: LonghaulLatencyRising
            # By half and by 2 ms, against the median of a day. Delays that longhaul injects do not count.
            expr: |
              longhaul_node_rtt_seconds > 1.5 * quantile_over_time(0.5, longhaul_node_rtt_seconds[1d])
              and longhaul_node_rtt_seconds > 0.002 + quantile_over_time(0.5, longhaul_node_rtt_seconds[1d])
              unless on (node) longhaul_delays_effective
            for: 15m
            annotations:
              summary: Round trips from node {{ $labels.node }} are much longer than usual.
          - alert: LonghaulZoneLatencyRising
            # One slow link leaves the nodes' medians as they are. The delay is one-way, so 1 ms equals the 2 ms above.
            expr: |
              longhaul_zone_delay_seconds > 1.5 * quantile_over_time(0.5, longhaul_zone_delay_seconds[1d])
              and longhaul_zone_delay_seconds > 0.001 + quantile_over_time(0.5, longhaul_zone_delay_seconds[1d])
              unless on () longhaul_delays_effective
            for: 15m
            annotations:
              summary: The delay from zone {{ $labels.from }} to zone {{ $labels.to }} is much longer than usual.
          # A scrape without honor_labels may rename the label `namespace`.
          - alert: LonghaulRollbackStuck
            # A rollback normally takes up to three minutes.
            expr: longhaul_rescheduler_rollback_pending == 1
            for: 5m
            annotations:
              summary: Harmful moves in namespace {{ or $labels.exported_namespace $labels.namespace }} are not undone yet.
          - alert: LonghaulEntryFailing
            expr: longhaul_rescheduler_entry_failing == 1
            for: 1m
            annotations:
              summary: Most requests to the entry of namespace {{ or $labels.exported_namespace $labels.namespace }} fail.
---
# For Grafana's sidecar, which loads dashboards with this label.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhaul-dashboard
  namespace: default
  labels:
    app.kubernetes.io/part-of: longhaul
    app.kubernetes.io/version: "0.9.0-dev"
    grafana_dashboard: "1"
data:
  longhaul.json: |
    {
      "uid": "longhaul",
      "title": "longhaul",
      "schemaVersion": 39,
      "refresh": "1m",
      "time": {"from": "now-6h", "to": "now"},
      "templating": {"list": [{"name": "datasource", "type": "datasource", "query": "prometheus"}]},
      "panels": [
        {
          "id": 1, "type": "timeseries", "title": "Delay one way between zones",
          "gridPos": {"x": 0, "y": 0, "w": 16, "h": 10}, "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "longhaul_zone_delay_seconds", "legendFormat": "{{from}} → {{to}}"}]
        },
        {
          "id": 2, "type": "stat", "title": "Nodes without a measurement",
          "gridPos": {"x": 16, "y": 0, "w": 4, "h": 5}, "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "targets": [{"refId": "A", "expr": "sum(longhaul_node_missing)"}]
        },
        {
          "id": 3, "type": "stat", "title": "Nodes with delays",
          "gridPos": {"x": 20, "y": 0, "w": 4, "h": 5}, "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "targets": [{"refId": "A", "expr": "sum(longhaul_delays_effective) or vector(0)"}]
        },
        {
          "id": 4, "type": "stat", "title": "Age of the oldest measurement",
          "gridPos": {"x": 16, "y": 5, "w": 8, "h": 5}, "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "time() - min(longhaul_measured_timestamp_seconds)"}]
        },
        {
          "id": 5, "type": "timeseries", "title": "Round trips between nodes (up to 100 nodes)",
          "gridPos": {"x": 0, "y": 10, "w": 24, "h": 10}, "datasource": {"type": "prometheus", "uid": "${datasource}"},
          "fieldConfig": {"defaults": {"unit": "s"}, "overrides": []},
          "targets": [{"refId": "A", "expr": "topk(20, longhaul_rtt_seconds)", "legendFormat": "{{from}} → {{to}}"}]
        }
      ]
    }
