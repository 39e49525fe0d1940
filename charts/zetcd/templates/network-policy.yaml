{{- include "zetcd.completeValues" . -}}
{{- if .Values.networkPolicy.enabled }}
{{- $members := dict "matchLabels" (include "zetcd.selector" . | fromYaml) | toJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{- include "zetcd.labels" . | nindent 4 }}
spec:
  podSelector: {{ $members }}
  policyTypes: [Ingress]
  ingress:
  - {ports: [{port: 2379}, {port: 2380}, {port: 2381}], from: [{podSelector: {{ $members }}}]}
  {{- /* A rule with an empty `from` would admit everyone. */}}
  {{- with .Values.networkPolicy.allowFrom }}
  - {ports: [{port: 2379}{{ if $.Values.native.keys.name }}, {port: 2382}{{ end }}], from: {{ toJson . }}}
  {{- end }}
  {{- with .Values.networkPolicy.monitoringFrom }}
  - {ports: [{port: 2381}], from: {{ toJson . }}}
  {{- end }}
{{- end }}
