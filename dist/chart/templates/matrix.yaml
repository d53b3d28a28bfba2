{{- if and .Values.cronjob .Values.cronjobMatrix }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: matrix
  namespace: {{ include "longhaul.namespace" . }}-cronjob
  labels: {app.kubernetes.io/part-of: longhaul, app.kubernetes.io/version: {{ quote .Chart.AppVersion }}}
data:
  matrix.csv: {{ toJson .Values.cronjobMatrix }}
{{- end }}
