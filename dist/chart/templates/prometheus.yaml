{{- $namespace := include "longhaul.namespace" . }}
{{- $labels := dict "app.kubernetes.io/part-of" "longhaul" "app.kubernetes.io/version" .Chart.AppVersion }}
{{- $monitor := default dict .Values.serviceMonitor }}
{{- $rule := default dict .Values.prometheusRule }}
{{- if and (or $monitor.enabled $rule.enabled) (not (and .Values.measure .Values.metrics)) }}
{{- fail "serviceMonitor and prometheusRule need the metrics: add --set metrics=true" }}
{{- end }}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: longhaul
  namespace: {{ $namespace }}
  labels: {{ merge (dict) (default dict $monitor.labels) $labels | toJson }}
spec:
  namespaceSelector:
    matchNames: [{{ $namespace }}{{ if .Values.rescheduler }}, {{ $namespace }}-rescheduler{{ end }}]
  selector:
    matchLabels: {app.kubernetes.io/part-of: longhaul}
  endpoints:
    # The rescheduler's label `namespace` names that of the workloads.
    - {port: metrics, path: /metrics, honorLabels: true}
{{- end }}
{{- if $rule.enabled }}
{{- range $text := splitList "\n---\n" (.Files.Get "sets/metrics.yaml") }}
{{- $object := fromYaml $text }}
{{- if eq $object.metadata.name "longhaul-alerts" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: longhaul
  namespace: {{ $namespace }}
  labels: {{ merge (dict) (default dict $rule.labels) $labels | toJson }}
spec:
{{ index $object.data "longhaul.rules.yaml" | trim | indent 2 }}
{{- end }}
{{- end }}
{{- end }}
