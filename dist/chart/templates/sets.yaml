{{- $image := printf "image: \"longhaul:%s\"" .Chart.AppVersion }}
{{- $schedulerImage := "image: \"registry.k8s.io/kube-scheduler:v1.34.0\"" }}
{{- $namespace := include "longhaul.namespace" . }}
{{- $customizes := or .Values.tolerations .Values.nodeSelector .Values.imagePullSecrets .Values.resources .Values.delayCpuRequest }}
{{- $managed := .Values.reschedulerNamespaces | uniq | sortAlpha }}
{{- $arguments := printf "--namespaces=%s" (join "," $managed) | toJson }}
{{- $volumes := list }}
{{- with .Values.reschedulerPrometheus }}
{{- $arguments = printf "%s, %s" $arguments (printf "--prometheus=%s" . | toJson) }}
{{- if and (hasPrefix "https://" .) (not $.Values.reschedulerPrometheusSecret) }}
{{- fail "the image has no certificate authorities: set reschedulerPrometheusSecret to a Secret with ca.crt" }}
{{- end }}
{{- else }}
{{- if or .Values.reschedulerPrometheusCluster .Values.reschedulerPrometheusSecret .Values.reschedulerPrometheusQueries }}
{{- fail "a cluster, a Secret and queries need an address: set reschedulerPrometheus" }}
{{- end }}
{{- end }}
{{- with .Values.reschedulerPrometheusCluster }}
{{- $arguments = printf "%s, %s" $arguments (printf "--prometheus-cluster=%s" . | toJson) }}
{{- end }}
{{- with .Values.reschedulerPrometheusSecret }}
{{- $arguments = printf "%s, %q" $arguments "--prometheus-credentials=/etc/longhaul/credentials" }}
{{- $volumes = append $volumes (dict "name" "credentials" "secret" (dict "optional" true "secretName" .)) }}
{{- end }}
{{- with .Values.reschedulerPrometheusQueries }}
{{- $arguments = printf "%s, %q" $arguments "--source=/etc/longhaul/queries/queries.yaml" }}
{{- $volumes = append $volumes (dict "name" "queries" "configMap" (dict "name" .)) }}
{{- end }}
{{- $container := "      containers:\n        - name: rescheduler\n" }}
{{- $withVolumes := $container }}
{{- with $volumes }}
{{- $mounts := list }}
{{- range . }}{{ $mounts = append $mounts (dict "name" .name "mountPath" (printf "/etc/longhaul/%s" .name)) }}{{ end }}
{{- $withVolumes = printf "      volumes: %s\n%s          volumeMounts: %s\n" (toJson .) $container (toJson $mounts) }}
{{- end }}
{{- /* `helm upgrade --reuse-values` from an earlier chart has none of the job's values. */}}
{{- $jobArguments := list "refresh-job" (printf "--for=%s" (default "1h" .Values.cronjobFor)) }}
{{- with .Values.cronjobMap }}{{ $jobArguments = append $jobArguments (printf "--map=%s" .) }}{{ end }}
{{- range $path, $_ := .Files.Glob "sets/*.yaml" }}
{{- if index $.Values (base $path | trimSuffix ".yaml") }}
{{- $hasGenerator := and (eq $path "sets/cronjob.yaml") (not (empty $.Values.cronjobGenerator)) }}
{{- $set := $.Files.Get (ternary "variants/generator.yaml" $path $hasGenerator)
  | replace "image: \"generator\"" (printf "image: %s" (toJson $.Values.cronjobGenerator))
  | replace "[\"refresh-job\",\"--for=1h\"]" (toJson $jobArguments)
  | replace "\"*/5 * * * *\"" (toJson (default "*/5 * * * *" $.Values.cronjobSchedule))
  | replace $image (printf "image: %s" (toJson $.Values.image))
  | replace $schedulerImage (printf "image: %s" (toJson $.Values.schedulerImage))
  | replace "[refresh, " (ternary "[refresh, " (printf "[refresh, --interval=%ds, " (int $.Values.interval)) (eq (toString $.Values.interval) "auto"))
  | replace "--mode=score," (printf "%s--mode=score," (ternary "" (printf "--namespace=%s, " $namespace) (eq $namespace "longhaul")))
  | replace "\"--namespaces=default\"" $arguments
  | replace $container $withVolumes
  | replace "longhaul-trial, \"default\"]" (printf "longhaul-trial, %s" (toJson $managed | trimPrefix "["))
  | replace "resourceNames: [longhaul]" (printf "resourceNames: [%s]" $namespace) }}
{{- $set = regexReplaceAll "(amespace: |serviceaccount:|kind: Namespace\nmetadata:\n  name: )longhaul" $set (printf "${1}%s" $namespace) }}
{{- range $text := splitList "\n---\n" $set }}
{{- $object := fromYaml $text }}
{{- $isRecording := eq (dig "metadata" "labels" "app.kubernetes.io/component" "" $object) "recording" }}
{{- $isLeftOut := and $isRecording (eq (toString $.Values.cronjobRecording) "false") }}
{{- if and (eq $object.kind "Namespace") (eq $object.metadata.name $.Release.Namespace) }}
{{- /* The namespace of the release exists before it. One that the release owns stays in it, or Helm would delete it. */}}
{{- $existing := lookup "v1" "Namespace" "" $.Release.Namespace }}
{{- $isLeftOut = ne (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) $.Release.Name }}
{{- end }}
{{- if and $customizes (has $object.kind (list "CronJob" "DaemonSet" "Deployment")) }}
{{- include "longhaul.customize" (dict "pod" (default $object $object.spec.jobTemplate).spec.template.spec "values" $.Values) }}
{{- if has $object.metadata.name (list "longhaul-testbed" "longhaul-pods") }}
{{- include "longhaul.delayCpu" (dict "resources" (first $object.spec.template.spec.containers).resources "values" $.Values) }}
{{- end }}
{{- $text = toYaml $object }}
{{- end }}
{{- if eq (dig "roleRef" "name" "" $object) "longhaul-rescheduler-namespace" }}
{{- range $managed }}
---
{{ replace "namespace: \"default\"" (printf "namespace: %s" (toJson .)) $text }}
{{- end }}
{{- else if not $isLeftOut }}
---
{{ $text }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
