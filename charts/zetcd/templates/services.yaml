# For clients: the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "zetcd.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "zetcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379, targetPort: client}
  {{- if .Values.native.keysSecret }}
  - {name: native, port: 2382, targetPort: native}
  {{- end }}
---
# A name for each member. Members become ready only after they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "zetcd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "zetcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379}
  - {name: peer, port: 2380}
  - {name: metrics, port: 2381}
