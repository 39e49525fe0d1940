{{/*
Each template calls this first. It refuses renamed values, and completes the others.
`helm upgrade --reuse-values` passes the defaults of the installed chart, so no later value is sure to exist.
*/}}
{{- define "zetcd.completeValues" -}}
{{- $v := .Values }}
{{- /* The schema admits the old names, so that the error can give the new ones. */}}
{{- $renamed := list }}
{{- if eq $v.tls.mode "Generated" }}{{ $renamed = append $renamed "tls.mode: Generated is now tls.mode: Managed" }}{{ end }}
{{- range list "encryption.keys" "native.keys" "backup.credentials" "backup.identity" }}
  {{- $parent := get $v (splitList "." . | first) }}
  {{- $key := splitList "." . | last }}
  {{- if get $parent (print $key "Secret") }}{{ $renamed = append $renamed (printf "%sSecret is now %s.name" . .) }}{{ end }}
  {{- $_ := set $parent $key (dict "name" (dig $key "name" "" $parent)) }}
{{- end }}
{{- if hasKey $v.backup "keep" }}{{ $renamed = append $renamed "backup.keep is now backup.window" }}{{ end }}
{{- range $key, $parent := dict "backup.to" $v.backup "restore.archive" $v.restore }}
  {{- $place := get $parent (splitList "." $key | last) }}
  {{- if and $v.backup.claim (regexMatch "^/backups(/|$)" $place) }}
    {{- $renamed = append $renamed (printf "%s: %s is now %s: /backup%s" $key $place $key (trimPrefix "/backups" $place)) }}
  {{- else if and $v.backup.claim (regexMatch "^[A-Za-z0-9_][-A-Za-z0-9_/]*$" $place) }}
    {{- $_ := set $parent (splitList "." $key | last) (print "/backup/" $place) }}
  {{- end }}
{{- end }}
{{- if $renamed }}
  {{- fail (printf "%s. Rename these values, and pass them with --values instead of --reuse-values" (join "; " $renamed)) }}
{{- end }}
{{- end }}
