{{/* What the objects are named after. A subchart leaves the name of the release to its parent; the values of 0.3.0 had no `enabled`. */}}
{{- define "zetcd-operator.name" -}}
{{- $isSubchart := and (contains "/charts/" .Template.BasePath) (hasKey .Values "enabled") }}
{{- .Values.fullnameOverride | default ($isSubchart | ternary (printf "%s-%s" .Release.Name (lower .Chart.Name)) .Release.Name) }}
{{- end }}
