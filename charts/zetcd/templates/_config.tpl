{{/* The configuration file of one member. Takes (list $ pod). */}}
{{- define "zetcd.config" -}}
{{- $ := first . }}
{{- $pod := last . }}
{{- $scheme := include "zetcd.scheme" $ }}
{{- $own := dict
  "name" $pod
  "data-dir" "/var/lib/zetcd/data"
  "listen-peer-urls" (printf "%s://0.0.0.0:2380" $scheme)
  "listen-client-urls" (printf "%s://0.0.0.0:2379" $scheme)
  "listen-metrics-urls" "http://0.0.0.0:2381"
  "initial-advertise-peer-urls" (include "zetcd.url" (list $ $pod 2380))
  "advertise-client-urls" (include "zetcd.url" (list $ $pod 2379))
  "initial-cluster" (include "zetcd.initialCluster" $)
  "initial-cluster-token" (include "zetcd.name" $)
  "quota-backend-bytes" (include "zetcd.quotaMebibytes" $ | mul 1048576)
  "encryption-key-file" (empty $.Values.encryption.keys.name | ternary "" "/etc/zetcd/encryption/keys")
  "peer-transport-security" dict
  "client-transport-security" dict
}}
{{- if $.Values.native.keys.name }}
  {{- $own = merge $own (dict
    "listen-native-client-urls" "tcp://0.0.0.0:2382"
    "advertise-native-client-urls" (printf "tcp://%s.%s:2382" $pod (include "zetcd.domain" $))
    "native-key-file" "/etc/zetcd/native/members.key"
    "native-client-keys-file" "/etc/zetcd/native/clients.pub") }}
{{- end }}
{{- range $key, $_ := $.Values.config }}
  {{- if hasKey $own $key }}
    {{- fail (printf "config.%s is set by the chart and must be removed. Use the quota, tls, encryption and native values instead" $key) }}
  {{- end }}
{{- end }}
{{- if eq $scheme "https" }}
  {{- /* Name servers lag behind new pods. Only members have certificates of the peers' authority. */}}
  {{- $_ := set $own "peer-transport-security" (dict
    "cert-file" "/etc/zetcd/peer/tls.crt" "key-file" "/etc/zetcd/peer/tls.key" "trusted-ca-file" "/etc/zetcd/peer/ca.crt"
    "client-cert-auth" true "skip-client-san-verification" true) }}
  {{- $_ := set $own "client-transport-security" (dict
    "cert-file" "/etc/zetcd/server/tls.crt" "key-file" "/etc/zetcd/server/tls.key"
    "trusted-ca-file" ($.Values.tls.clientAuth | ternary "/etc/zetcd/server/ca.crt" "")
    "client-cert-auth" $.Values.tls.clientAuth) }}
{{- end }}
{{- $gateway := dict "native-processes" (empty $.Values.native.keys.name | ternary 0 1) }}
{{- if not $.Values.resources }}
  {{- /* A response that is built whole takes up to three times its size: an eighth of the limit, at most the default. */}}
  {{- $_ := set $gateway "write-response-bytes-max" (include "zetcd.memoryMebibytes" $ | mul 131072 | min 1073741824) }}
{{- end }}
{{- $defaults := dict "gateway" $gateway "auto-disarm-nospace" true }}
{{- $settings := mergeOverwrite $defaults (deepCopy $.Values.config) $own }}
{{- /* Not toToml, which writes the whole numbers of values as floats. */}}
{{- range $key, $value := $settings }}
  {{- if not (kindIs "map" $value) }}
{{ $key }} = {{ toJson $value }}
  {{- end }}
{{- end }}
{{- range $section, $table := $settings }}
  {{- if and (kindIs "map" $table) $table }}
[{{ $section }}]
    {{- range $key, $value := $table }}
{{ $key }} = {{ toJson $value }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
