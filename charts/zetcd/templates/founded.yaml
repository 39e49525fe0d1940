{{- include "zetcd.completeValues" . -}}
{{- with include "zetcd.foundedName" . }}
# The members fill it once they serve. Helm and Argo CD leave data alone that they did not render.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ . }}
  labels: {{- include "zetcd.labels" $ | nindent 4 }}
{{- if ne (toString ($.Values.rbac).create) "false" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ . }}
  labels: {{- include "zetcd.labels" $ | nindent 4 }}
rules:
- {apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [{{ . }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ . }}
  labels: {{- include "zetcd.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ . }}}
subjects: [{kind: ServiceAccount, name: {{ $.Values.pod.serviceAccountName | default "default" | quote }}}]
{{- end }}
{{- end }}
