{{/* Names, labels and sizes that several objects share. */}}

{{- define "zetcd.selector" -}}
app.kubernetes.io/name: zetcd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "zetcd.labels" -}}
{{ include "zetcd.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "zetcd.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "zetcd.scheme" -}}
{{ eq .Values.tls.mode "Disabled" | ternary "http" "https" }}
{{- end }}

{{/* What follows a pod's name in its host name. */}}
{{- define "zetcd.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes (list $ pod port). */}}
{{- define "zetcd.url" -}}
{{ include "zetcd.scheme" (first .) }}://{{ index . 1 }}.{{ include "zetcd.domain" (first .) }}:{{ last . }}
{{- end }}

{{- define "zetcd.serviceUrl" -}}
{{ include "zetcd.scheme" . }}://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:2379
{{- end }}

{{/* The names of the pods, with blanks between them. */}}
{{- define "zetcd.members" -}}
{{ range until (int .Values.replicas) }}{{ if . }} {{ end }}{{ $.Release.Name }}-{{ . }}{{ end }}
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
{{ eq $tls.mode "Provided" | ternary (get $tls.secrets (last .)) (printf "%s-%s" (first .).Release.Name (last .)) }}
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
