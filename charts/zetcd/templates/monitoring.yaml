{{- include "zetcd.completeValues" . -}}
{{- $monitoring := .Values.monitoring }}
{{- $labels := merge (include "zetcd.labels" . | fromYaml) $monitoring.labels | toJson }}
{{- /* The alerts count the members of one job, so each cluster has its own. */}}
{{- $job := printf "%s/%s" .Release.Namespace (include "zetcd.name" .) }}
{{- if $monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{- include "zetcd.selector" . | nindent 6 }}
  podMetricsEndpoints:
  - port: metrics
    relabelings:
    - {targetLabel: job, replacement: {{ quote $job }}}
    - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
{{- $alerts := .Files.Get "files/alerts.yml" | replace "job=\"zetcd\"" (printf "job=%q" $job) | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{ $labels }}
spec:
  groups:
  {{- range $alerts.groups }}
  - name: {{ .name }}
    rules:
    {{- range .rules }}
    {{- if not (has .alert $monitoring.exceptAlerts) }}
    - {{ toYaml . | indent 6 | trim }}
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "zetcd.name" . }}-dashboard
  labels:
    {{- include "zetcd.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  zetcd.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
