{{/* `helm upgrade --reuse-values` from an earlier chart has no such value. */}}
{{- define "longhaul.namespace" }}{{ default "longhaul" .Values.namespace }}{{ end }}

{{/* Adds the values to the spec of a pod, in place. Takes `pod` and `values`. */}}
{{- define "longhaul.customize" }}
{{- $pod := .pod }}
{{- $values := .values }}
{{- with $values.tolerations }}{{ $_ := set $pod "tolerations" (concat (default list $pod.tolerations) .) }}{{ end }}
{{- with $values.nodeSelector }}{{ $_ := set $pod "nodeSelector" (mergeOverwrite $pod.nodeSelector .) }}{{ end }}
{{- with $values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end }}
{{- range $container := $pod.containers }}
{{- if and $values.resources (ne $container.name "guard") }}
{{- $_ := set $container "resources" (mergeOverwrite $container.resources (deepCopy $values.resources)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Sets the CPU of an agent that delays packets, in place. Takes its `resources` and `values`. */}}
{{- define "longhaul.delayCpu" }}
{{- if .values.delayCpuRequest }}
{{- $_ := set .resources.requests "cpu" .values.delayCpuRequest }}
{{- $_ := unset .resources.limits "cpu" }}
{{- else if and .resources.limits.cpu (not (dig "requests" "cpu" "" (default dict .values.resources))) }}
{{- /* Kubernetes refuses a request above the limit. */}}
{{- $limit := toString .resources.limits.cpu }}
{{- $millicores := mulf (trimSuffix "m" $limit) (ternary 1 1000 (hasSuffix "m" $limit)) }}
{{- if lt $millicores (trimSuffix "m" (toString .resources.requests.cpu) | float64) }}
{{- $_ := set .resources.requests "cpu" $limit }}
{{- end }}
{{- end }}
{{- end }}
