{{/* Names, labels and sizes that several objects share. */}}

{{/* Not empty if Helm can look objects up. A list is there even if the namespace is not. */}}
{{- define "zetcd.seesCluster" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* Not empty if members of this chart have, or had, the name of the release. */}}
{{- define "zetcd.hasReleaseName" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" .Release.Name) }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" $set }}
{{- if dig "metadata" "annotations" "zetcd.dev/members" "" ($set | default $claim) }}
  {{- if or (not $chart) (regexMatch (printf "^%s-[0-9]+[.]" .Chart.Name) $chart) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
What all objects are named after. A subchart leaves the name of the release to its parent, unless it has it already.
Values without `enabled` may be those of the chart 0.3.0, which refused that key and took the release's name.
*/}}
{{- define "zetcd.name" -}}
{{- if not (hasKey . "zetcdName") }}
  {{- $name := .Values.fullnameOverride | default .Release.Name }}
  {{- if and (contains "/charts/" .Template.BasePath) (hasKey .Values "enabled") (not .Values.fullnameOverride) (not (include "zetcd.hasReleaseName" .)) }}
    {{- $name = printf "%s-%s" .Release.Name (lower .Chart.Name) }}
  {{- end }}
  {{- $_ := set . "zetcdName" $name }}
{{- end }}
{{- .zetcdName }}
{{- end }}

{{- define "zetcd.selector" -}}
app.kubernetes.io/name: zetcd
app.kubernetes.io/instance: {{ include "zetcd.name" . | quote }}
{{- end }}

{{- define "zetcd.labels" -}}
{{ include "zetcd.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ regexReplaceAll "[^A-Za-z0-9]+$" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63) "" }}
{{- end }}

{{- define "zetcd.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "zetcd.scheme" -}}
{{ eq .Values.tls.mode "Disabled" | ternary "http" "https" }}
{{- end }}

{{/* What follows a pod's name in its host name. */}}
{{- define "zetcd.domain" -}}
{{ include "zetcd.name" . }}-members.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes (list $ pod port). */}}
{{- define "zetcd.url" -}}
{{ include "zetcd.scheme" (first .) }}://{{ index . 1 }}.{{ include "zetcd.domain" (first .) }}:{{ last . }}
{{- end }}

{{- define "zetcd.serviceUrl" -}}
{{ include "zetcd.scheme" . }}://{{ include "zetcd.name" . }}.{{ .Release.Namespace }}.svc:2379
{{- end }}

{{/* The names of the pods, with blanks between them. */}}
{{- define "zetcd.members" -}}
{{ range until (int .Values.replicas) }}{{ if . }} {{ end }}{{ include "zetcd.name" $ }}-{{ . }}{{ end }}
{{- end }}

{{- define "zetcd.initialCluster" -}}
{{ range $i, $pod := include "zetcd.members" . | splitList " " -}}
{{ if $i }},{{ end }}{{ $pod }}={{ include "zetcd.url" (list $ $pod 2380) }}
{{- end }}
{{- end }}

{{- define "zetcd.endpoints" -}}
{{ range $i, $pod := include "zetcd.members" . | splitList " " -}}
{{ if $i }},{{ end }}{{ include "zetcd.url" (list $ $pod 2379) }}
{{- end }}
{{- end }}

{{/* Takes (list $ use), where use is peer, server or client. */}}
{{- define "zetcd.secret" -}}
{{ $tls := (first .).Values.tls -}}
{{ eq $tls.mode "Provided" | ternary (get $tls.secrets (last .)) (printf "%s-%s" (include "zetcd.name" (first .)) (last .)) }}
{{- end }}

{{/* Takes a size such as 12Gi. */}}
{{- define "zetcd.mebibytes" -}}
{{ mul (regexFind "^[0-9]+" . | atoi) (get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (regexFind ".i$" .)) }}
{{- end }}

{{- define "zetcd.quotaMebibytes" -}}
{{ if .Values.quota -}}
{{ include "zetcd.mebibytes" .Values.quota }}
{{- else -}}
{{ div (include "zetcd.mebibytes" .Values.storage.size) 6 | min 8192 }}
{{- end }}
{{- end }}

{{/* The default limit of a member's container. */}}
{{- define "zetcd.memoryMebibytes" -}}
{{ div (include "zetcd.quotaMebibytes" .) 2 | add 1024 }}
{{- end }}

{{/* Takes a list of arguments. The kubelet would expand $(NAME) in them. */}}
{{- define "zetcd.literally" -}}
{{ range . }}
- {{ replace "$" "$$" . | toJson }}
{{- end }}
{{- end }}
