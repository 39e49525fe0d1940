{{/* Names, labels and sizes that several objects share. */}}

{{/* Not empty if Helm can look objects up. A list is there even if the namespace is not. */}}
{{- define "zetcd.seesCluster" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{/* The place of this chart among the subcharts of the release, such as /charts/zetcd/. */}}
{{- define "zetcd.chartPath" -}}
{{ regexReplaceAll "^[^/]*|templates$" .Template.BasePath "" }}
{{- end }}

{{/* The names that the members can have without fullnameOverride, with a blank between them. */}}
{{- define "zetcd.defaultNames" -}}
{{ .Release.Name }}{{ if contains "/charts/" .Template.BasePath }} {{ .Release.Name }}-{{ lower .Chart.Name }}{{ end }}
{{- end }}

{{/*
The names under which this chart has members in this release, as a JSON list: those of its StatefulSets,
or else those for which volumes are left. Before 0.5.0, a StatefulSet did not record the chart's path.
*/}}
{{- define "zetcd.existingNames" -}}
{{- $names := list }}
{{- $taken := list }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $marks := merge dict (.metadata.annotations | default dict) (.metadata.labels | default dict) }}
  {{- $isOfChart := and (get $marks "zetcd.dev/members") (regexMatch (printf "^%s-[0-9]+[.]" $.Chart.Name) (get $marks "helm.sh/chart")) }}
  {{- $isOfRelease := eq (get $marks "meta.helm.sh/release-name") $.Release.Name }}
  {{- $isAtPath := has (get $marks "zetcd.dev/chart-path") (list "" "/" (include "zetcd.chartPath" $)) }}
  {{- if and $isOfChart (or (eq .metadata.name $.Release.Name) (and $isOfRelease $isAtPath)) }}
    {{- $names = append $names .metadata.name }}
  {{- end }}
  {{- $taken = append $taken .metadata.name }}
{{- end }}
{{- if not $names }}
  {{- range append (include "zetcd.defaultNames" . | splitList " ") .Values.fullnameOverride | compact }}
    {{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-0" .) }}
    {{- if and (not (has . $taken)) (dig "metadata" "annotations" "zetcd.dev/members" "" $claim) }}
      {{- $names = append $names . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{/*
What all objects are named after. Members keep the default name that they have.
A new subchart leaves the name of the release to its parent, but only with `enabled`: values without it may be those
of the chart 0.3.0, which refused that key and took the release's name.
*/}}
{{- define "zetcd.name" -}}
{{- if not (hasKey . "zetcdName") }}
  {{- $defaults := include "zetcd.defaultNames" . | splitList " " }}
  {{- $existing := include "zetcd.existingNames" . | fromJsonArray }}
  {{- $name := hasKey .Values "enabled" | ternary (last $defaults) (first $defaults) }}
  {{- range $defaults }}
    {{- if and (has . $existing) (not (has $name $existing)) }}{{ $name = . }}{{ end }}
  {{- end }}
  {{- $_ := set . "zetcdName" (.Values.fullnameOverride | default $name) }}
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

{{/* The advised volume is seven times the quota, but a default of one seventh would shrink the quota of existing stores. */}}
{{- define "zetcd.quotaMebibytes" -}}
{{ if .Values.quota -}}
{{ include "zetcd.mebibytes" .Values.quota }}
{{- else -}}
{{ div (include "zetcd.mebibytes" .Values.storage.size) 6 | min 8192 }}
{{- end }}
{{- end }}

{{/* The size of a volume that always has room for a full store, its checkpoints and a snapshot. */}}
{{- define "zetcd.advisedMebibytes" -}}
{{ include "zetcd.quotaMebibytes" . | mul 7 }}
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
