{{- $name := include "zetcd-operator.name" . }}
{{- $global := printf "%s-%s" .Release.Namespace $name }}
{{- $role := ternary "Role" "ClusterRole" .Values.ownNamespaceOnly }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}
metadata:
  name: {{ $global }}-clusters
rules:
  - {apiGroups: [zetcd.dev], resources: [etcdclusters], verbs: [get, watch, patch]}
  - {apiGroups: [zetcd.dev], resources: [etcdclusters/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/eviction, events], verbs: [create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, create, patch, delete]}
  # The operator deletes none of these. OpenShift lets only those set an object's owner who may delete it.
  - {apiGroups: [""], resources: [secrets], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [services], verbs: [list, watch, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch, create, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $global }}-nodes
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $global }}-lease
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [zetcd-operator], verbs: [get, patch]}
{{- range $suffix, $kind := dict "clusters" $role "nodes" "ClusterRole" "lease" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $global }}-{{ $suffix }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $global }}-{{ $suffix }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name | quote }}, namespace: {{ $.Release.Namespace | quote }}}
{{- end }}
