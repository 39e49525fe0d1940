{{/*
Each template calls this first. It brings both spellings of a value into the one that the templates read.
`helm upgrade --reuse-values` passes the defaults of the earlier chart, so no later value is sure to exist.
*/}}
{{- define "zetcd.completeValues" -}}
{{- $v := .Values }}
{{- if eq $v.tls.mode "Generated" }}{{ $_ := set $v.tls "mode" "Managed" }}{{ end }}
{{- range list "encryption.keys" "native.keys" "backup.credentials" "backup.identity" }}
  {{- $parent := get $v (splitList "." . | first) }}
  {{- $key := splitList "." . | last }}
  {{- $names := list (dig $key "name" "" $parent) (get $parent (print $key "Secret")) | compact | uniq }}
  {{- if gt (len $names) 1 }}
    {{- fail (printf "%s.name is %q, but %sSecret is %q; remove the latter" . (first $names) . (last $names)) }}
  {{- end }}
  {{- $_ := set $parent (print $key "Secret") (first $names | default "") }}
{{- end }}
{{- if or (not (hasKey $v.backup "keep")) (ne (dig "window" "168h" $v.backup) "168h") }}
  {{- $_ := set $v.backup "keep" $v.backup.window }}
{{- end }}
{{- range $key, $parent := dict "to" $v.backup "archive" $v.restore }}
  {{- if and $v.backup.claim (regexMatch "^[A-Za-z0-9_][-A-Za-z0-9_/]*$" (get $parent $key)) }}
    {{- $_ := set $parent $key (print "/backup/" (get $parent $key)) }}
  {{- end }}
{{- end }}
{{- end }}
