{{- include "zetcd.completeValues" . -}}
{{- /* What exists is kept. Certificates are issued again only when their names, days or generation change. */}}
{{- if eq (include "zetcd.issuer" .) "helm" }}
{{- $plan := include "zetcd.certificatePlan" . | fromJson }}
{{- $tls := .Values.tls }}
{{- $name := include "zetcd.name" . }}
{{- $namespace := .Release.Namespace }}
{{- /* The StatefulSet is gone for a moment while the volumes are grown. */}}
{{- $isInstalled := or (lookup "apps/v1" "StatefulSet" $namespace $name) (lookup "v1" "Secret" $namespace (include "zetcd.secret" (list . "peer"))) }}

{{- $authorities := dict }}
{{- range $use, $owner := $plan.owners }}
  {{- $secret := printf "%s-%s-authority" $owner $use }}
  {{- $found := (lookup "v1" "Secret" $namespace $secret).data }}
  {{- if $found }}
    {{- $_ := set $authorities $use (buildCustomCert (get $found "tls.crt") (get $found "tls.key")) }}
  {{- else if and (ne $owner $name) (include "zetcd.seesCluster" $) }}
    {{- fail (printf "tls.clientAuthorityOf is %q, but the Secret %s is missing: install that release first" $owner $secret) }}
  {{- else if and $isInstalled (not $tls.newAuthorities) }}
    {{- fail (printf "%s is installed, but the Secret %s is missing, and its members and clients would not trust a new authority. If it was deleted, restore it with `helm rollback` to the current revision. To create a new authority, add --set tls.newAuthorities=true once" $name $secret) }}
  {{- else }}
    {{- $_ := set $authorities $use (genCAWithKey $secret 3650 (genPrivateKey "ecdsa")) }}
  {{- end }}
  {{- if eq $owner $name }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  labels: {{- include "zetcd.labels" $ | nindent 4 }}
  annotations:
    # Like the volumes, it outlives the release: its clients stay valid.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
data:
  tls.crt: {{ (get $authorities $use).Cert | b64enc }}
  tls.key: {{ (get $authorities $use).Key | b64enc }}
  {{- end }}
{{- end }}

{{- range $use, $each := $plan.certificates }}
  {{- $authority := get $authorities $each.by }}
  {{- $secret := include "zetcd.secret" (list $ $use) }}
  {{- $digest := list $each $authority.Cert $tls.days $tls.generation | toJson | sha256sum }}
  {{- $found := lookup "v1" "Secret" $namespace $secret }}
  {{- $files := $found.data }}
  {{- if ne $digest (dig "metadata" "annotations" "zetcd.dev/issued-for" "" $found) }}
    {{- $issued := genSignedCertWithKey $each.subject $each.addresses $each.names (int $tls.days) $authority (genPrivateKey "ecdsa") }}
    {{- $files = dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
  {{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $secret }}
  labels: {{- include "zetcd.labels" $ | nindent 4 }}
  annotations:
    zetcd.dev/issued-for: {{ quote $digest }}
data: {{- toYaml $files | nindent 2 }}
{{- end }}
{{- end }}
