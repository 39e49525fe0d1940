{{/* The ConfigMap that records that the cluster has served. An archive is better evidence, and an ephemeral cluster may restart empty. */}}
{{- define "zetcd.foundedName" -}}
{{- if not (or .Values.backup.to .Values.storage.ephemeral) }}{{ include "zetcd.name" . }}-founded{{ end }}
{{- end }}

{{/* Runs files/founded.py, and ends within args. An init container could not reach the other pods in every service mesh. */}}
{{- define "zetcd.foundedCommand" -}}
{{- $plan := dict "members" (include "zetcd.metricsAddresses" . | fromJson) "configMap" (include "zetcd.foundedName" .) -}}
{{ include "zetcd.command" . }}
{{- include "zetcd.literally" (list "python3" "-I" "-c" (.Files.Get "files/founded.py")) }}
args:
- $(POD_NAME)
{{- include "zetcd.literally" (list (toJson $plan)) }}
{{- end }}

{{/* The kubelet reads the record, so the members need the apiserver only to write it. */}}
{{- define "zetcd.foundedVolume" -}}
name: zetcd-founded
projected:
  sources:
  - configMap: {name: {{ include "zetcd.foundedName" . }}, optional: true}
  - configMap: {name: kube-root-ca.crt, optional: true}
  - serviceAccountToken: {path: token}
{{- end }}

{{/* Maps each pod to its metrics address, as JSON. */}}
{{- define "zetcd.metricsAddresses" -}}
{{- $members := dict }}
{{- range include "zetcd.members" . | splitList " " }}
  {{- $_ := set $members . (printf "%s.%s:2381" . (include "zetcd.domain" $)) }}
{{- end }}
{{- toJson $members }}
{{- end }}
