{{/* The requests and limits of each container, as JSON. For the same values, their sums must never rise: a ResourceQuota would refuse the pods. */}}

{{- define "zetcd.resources" -}}
{{- $limits := dict "memory" (printf "%sMi" (include "zetcd.memoryMebibytes" .)) }}
{{- .Values.resources | default (dict "requests" (dict "cpu" "250m" "memory" "512Mi") "limits" $limits) | toJson }}
{{- end }}

{{/* The member's limits that other containers can take. A quota on limits refuses a pod unless each container has them. */}}
{{- define "zetcd.sharedLimits" -}}
{{- pick ((include "zetcd.resources" . | fromJson).limits | default dict) "cpu" "memory" | toJson }}
{{- end }}

{{/* The restore ends before the member starts, so its limits add nothing to those of the pod. */}}
{{- define "zetcd.restoreResources" -}}
{{- $resources := deepCopy .Values.backup.resources }}
{{- if eq (toJson $resources) `{"requests":{"cpu":"50m","memory":"128Mi"}}` }}
  {{- with include "zetcd.sharedLimits" . | fromJson }}{{ $_ := set $resources "limits" . }}{{ end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/* Not empty if the values set something that the chart 0.4.0 introduced, and that 0.3.0 therefore refused. */}}
{{- define "zetcd.hasValuesOf040" -}}
{{- $v := .Values }}
{{- $found := list (hasKey $v "enabled") $v.fullnameOverride $v.foundBeside $v.tls.newAuthorities $v.service.ipFamilyPolicy }}
{{- $found = concat $found (pick $v.pod "affinity" "topologySpreadConstraints" "volumes" "initContainers" "volumeMounts" "env" | values) }}
{{- range list $v.encryption.keys $v.native.keys $v.backup.credentials $v.backup.identity | compact }}{{ $found = append $found .name }}{{ end }}
{{- range list $v.backup.to $v.restore.archive }}{{ $found = append $found (regexMatch "^/backup(/|$)" .) }}{{ end }}
{{- if or (compact $found) (ne (dig "window" "168h" $v.backup) "168h") }}true{{ end }}
{{- end }}

{{/* Not empty if a ResourceQuota of the namespace demands a limit for which no LimitRange has a default. */}}
{{- define "zetcd.quotaDemandsLimits" -}}
{{- $demanded := dict }}
{{- range (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
  {{- $demanded = merge $demanded (pick (dig "spec" "hard" dict .) "limits.cpu" "limits.memory") }}
{{- end }}
{{- if $demanded }}
  {{- range (lookup "v1" "LimitRange" .Release.Namespace "").items }}
    {{- range .spec.limits }}
      {{- range $resource, $_ := .default }}{{ $demanded = omit $demanded (print "limits." $resource) }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $demanded }}true{{ end }}
{{- end }}

{{/*
The chart 0.4.0 gave the sidecar the member's limits, 0.3.0 gave it none, and a quota can depend on either.
So a running sidecar keeps what it has. A new one gets the limits wherever 0.3.0 could not have run.
The quota is read last, because that needs a permission.
Splitting the member's limit with the sidecar would fit any quota, but would take memory from every member and from proofs.
*/}}
{{- define "zetcd.sidecarResources" -}}
{{- $own := toJson .Values.backup.resources }}
{{- $shared := include "zetcd.restoreResources" . }}
{{- $running := dict }}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace (include "zetcd.name" .) | dig "spec" "template" "spec" "initContainers" list }}
  {{- if eq .name "backup" }}{{ $running = . }}{{ end }}
{{- end }}
{{- if $running }}{{ empty ($running.resources).limits | ternary $own $shared }}
{{- else if or (eq $own $shared) (include "zetcd.hasValuesOf040" .) }}{{ $shared }}
{{- else }}{{ include "zetcd.quotaDemandsLimits" . | empty | ternary $own $shared }}
{{- end }}
{{- end }}
