{{/* Validates constraints that the schema cannot express, before any running resource is changed. */}}

{{- define "zetcd.checkValues" -}}
{{- $v := .Values }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" (include "zetcd.name" .)) }}
  {{- fail (printf "the name %q must begin with a letter, and have at most 40 letters, digits and hyphens: change the release's name, or set fullnameOverride" (include "zetcd.name" .)) }}
{{- end }}
{{- if include "zetcd.isOlder" (list (include "zetcd.image" .) "0.14") }}
  {{- fail (printf "image.tag is %s, but this chart runs and restores only 0.14.0 and later. Set image.tag to 0.14.0, or use the chart of that release" $v.image.tag) }}
{{- end }}
{{- $least := include "zetcd.quotaMebibytes" . | mul 5 }}
{{- if gt $least (include "zetcd.mebibytes" $v.storage.size | int64) }}
  {{- fail (printf "storage.size is %s, but quota %s requires at least %dMi. The recommended size is %sMi, seven times the quota" $v.storage.size $v.quota $least (include "zetcd.advisedMebibytes" .)) }}
{{- end }}
{{- if and $v.storage.ephemeral (lt (int $v.replicas) 3) }}
  {{- fail "storage.ephemeral requires at least 3 replicas, because losing the only pod would lose all data" }}
{{- end }}
{{- range $use := list "peer" "server" "client" }}
  {{- if ne (eq $v.tls.mode "Provided") (get $v.tls.secrets $use | empty | not) }}
    {{- fail (printf "tls.mode is %s: tls.secrets.%s must name a Secret in Provided mode and must be empty in other modes" $v.tls.mode $use) }}
  {{- end }}
{{- end }}
{{- range $field, $url := dict "backup.to" $v.backup.to "restore.archive" $v.restore.archive }}
  {{- if and $url (not (regexMatch "^(s3|gs|az)://" $url)) (not (and $v.backup.claim (regexMatch "^/backup(/|$)" (clean $url)))) }}
    {{- fail (printf "%s is %q: expected an s3://, gs:// or az:// URL, or a directory such as prod together with backup.claim" $field $url) }}
  {{- end }}
{{- end }}
{{- if and $v.backup.to $v.backup.recipients $v.backup.proveEvery (not $v.backup.identity.name) }}
  {{- fail "test restores of an encrypted archive require a secret key; set backup.identity.name, or set backup.proveEvery to \"\"" }}
{{- end }}
{{- $points := compact (list $v.restore.revision $v.restore.time $v.restore.mark) }}
{{- if or (gt (len $points) 1) (and (or $points $v.restore.cluster) (not $v.restore.archive)) (and $v.restore.archive $v.restore.snapshot) }}
  {{- fail "restore: set either snapshot, or archive with at most one of revision, time and mark" }}
{{- end }}
{{- end }}

{{/* The StatefulSet and the volumes record the member list. The volumes retain it even after `helm uninstall`. */}}
{{- define "zetcd.checkChanges" -}}
{{- $name := include "zetcd.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $existing := include "zetcd.existingNames" . | fromJsonArray }}
{{- if and $existing (not (has $name $existing)) }}
  {{- fail (printf "these values would change the members' base name to %q from %q, which would create an empty cluster; set fullnameOverride to %[2]q, or restore a backup into a new release" $name (first $existing)) }}
{{- end }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- range list $set $claim }}
  {{- $before := dig "metadata" "annotations" "zetcd.dev/members" "" . }}
  {{- if and $before (ne $before (include "zetcd.initialCluster" $)) }}
    {{- $count := splitList "," $before | len }}
    {{- $tls := contains "https://" $before | ternary "with" "without" }}
    {{- fail (printf "%s was installed with replicas: %d and %s TLS, and neither can be changed. Keep those values, or restore a backup into a new release" $name $count $tls) }}
  {{- end }}
{{- end }}
{{- with $set }}
  {{- $before := dig "metadata" "annotations" "zetcd.dev/storage" "" . }}
  {{- if ne $before (include "zetcd.storage" $) }}
    {{- fail (printf "storage was previously %s, and a StatefulSet's storage cannot be changed. Keep those values, or see \"Grow the volumes\" in `zetcd manual kubernetes`" $before) }}
  {{- end }}
  {{- include "zetcd.checkPeers" (list $ .) }}
{{- end }}
{{- end }}

{{/* A rolling upgrade must not skip a release. Takes (list $ statefulSet). */}}
{{- define "zetcd.checkPeers" -}}
{{- $ := first . }}
{{- $set := last . }}
{{- $image := include "zetcd.image" $ }}
{{- $oldest := include "zetcd.isOlder" (list $image "0.15") | empty | ternary "0.14" "0.13" }}
{{- /* Pods are looked up only if one may be old, so that other upgrades need no right to read them. */}}
{{- $isRolling := ne (dig "status" "currentRevision" "" $set) (dig "status" "updateRevision" "" $set) }}
{{- $mayBeOld := or $isRolling (include "zetcd.oldImageIn" (list $set.spec.template $oldest)) }}
{{- if and $mayBeOld (gt (int $.Values.replicas) 1) (include "zetcd.releaseOf" $image) }}
  {{- range $pod := include "zetcd.members" $ | splitList " " }}
    {{- with include "zetcd.oldImageIn" (list (lookup "v1" "Pod" $.Release.Namespace $pod) $oldest) }}
      {{- fail (printf "%s runs %s, but a rolling upgrade to %s must start from %s.0. From 0.13.0, upgrade with image.tag: 0.14.0 first, and wait for that rollout. From any release, you can stop all members, and upgrade once their pods are gone: kubectl -n %s scale statefulset %s --replicas=0" $pod . $image $oldest $.Release.Namespace $set.metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes (list pod release). The member's image in a pod or a pod template, if it is older than the release. */}}
{{- define "zetcd.oldImageIn" -}}
{{- $release := last . }}
{{- range dig "spec" "containers" list (first .) }}
  {{- if and (eq .name "zetcd") (include "zetcd.isOlder" (list .image $release)) }}{{ .image }}{{ end }}
{{- end }}
{{- end }}

{{/* The release that an image's tag names, such as 0.13, if any. */}}
{{- define "zetcd.releaseOf" -}}
{{ splitList "/" . | last | regexFind ":v?(0|[1-9][0-9]{0,2})\\.(0|[1-9][0-9]{0,2})\\b" | trimPrefix ":" }}
{{- end }}

{{/* Takes (list image release). Not empty if the image's tag names an earlier release. */}}
{{- define "zetcd.isOlder" -}}
{{- $release := include "zetcd.releaseOf" (first .) }}
{{- if and $release (semverCompare (print "<" (last .)) $release) }}true{{ end }}
{{- end }}

{{- define "zetcd.storage" -}}
{{ .Values.storage.ephemeral | ternary (dict "ephemeral" true) .Values.storage | toJson }}
{{- end }}
