{{- include "zetcd.completeValues" . -}}
{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{- include "zetcd.labels" . | nindent 4 }}
spec:
  minAvailable: {{ div .Values.replicas 2 | add1 }}
  selector:
    matchLabels: {{- include "zetcd.selector" . | nindent 6 }}
{{- end }}
