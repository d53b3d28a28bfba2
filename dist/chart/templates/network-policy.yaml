{{- $policy := default dict .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $namespace := include "longhaul.namespace" . }}
{{- /* The ports of each set, with the value that lists their clients. No policy applies to the kubelet's probes. */}}
{{- $sets := dict
  "measure" (dict "9100" "metricsFrom")
  "pods" (dict)
  "scheduler" (dict "10259" "metricsFrom")
  "traffic" (dict "9104" "apiServerFrom")
  "rescheduler" (dict "9443" "apiServerFrom" "9100" "metricsFrom") }}
{{- range $set, $ports := $sets }}
{{- if index $.Values $set }}
{{- /* The agents of `measure` are left out: a policy cannot allow their ICMP. */}}
{{- $name := printf "longhaul-%s" (ternary "refresh" $set (eq $set "measure")) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}{{ if ne $set "measure" }}-{{ $set }}{{ end }}
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: {{ quote $.Chart.AppVersion }}}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress]
  {{- with $ports }}
  ingress:
    {{- range $port, $clients := . }}
    - {ports: [{port: {{ $port }}}]{{ with index $policy $clients }}, from: {{ toJson . }}{{ end }}}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
