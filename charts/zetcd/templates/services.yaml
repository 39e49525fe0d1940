{{- include "zetcd.completeValues" . }}
# For clients: the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{- include "zetcd.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "zetcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379, targetPort: client}
  {{- if .Values.native.keys.name }}
  - {name: native, port: 2382, targetPort: native}
  {{- end }}
---
# A name for each member. Members become ready only after they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zetcd.name" . }}-members
  labels: {{- include "zetcd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "zetcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379}
  - {name: peer, port: 2380}
  - {name: metrics, port: 2381}
