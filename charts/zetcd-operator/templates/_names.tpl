{{/* What the objects are named after. A subchart leaves the name of the release to its parent. */}}
{{- define "zetcd-operator.name" -}}
{{- $isSubchart := contains "/charts/" .Template.BasePath }}
{{- .Values.fullnameOverride | default ($isSubchart | ternary (printf "%s-%s" .Release.Name (lower .Chart.Name)) .Release.Name) }}
{{- end }}
