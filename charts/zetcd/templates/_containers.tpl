{{/* The containers of a member's pod. */}}

{{- define "zetcd.restrictedImage" -}}
image: {{ include "zetcd.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* What all of them have. It ends within volumeMounts. */}}
{{- define "zetcd.container" -}}
{{ include "zetcd.restrictedImage" . }}
env:
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
{{- /* Name servers lag behind new pods, but a provided certificate need not be valid for localhost. */}}
{{- $local := printf "%s://localhost:2379" (include "zetcd.scheme" .) }}
- {name: ETCDCTL_ENDPOINTS, value: "{{ eq .Values.tls.mode "Provided" | ternary (include "zetcd.url" (list . "$(POD_NAME)" 2379)) $local }}"}
{{- if ne .Values.tls.mode "Disabled" }}
- {name: ETCDCTL_CACERT, value: /etc/zetcd/client/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/zetcd/client/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/zetcd/client/tls.key}
{{- end }}
{{- $password := (.Values.auth).rootPassword | default dict }}
{{- if $password.name }}
- {name: ZETCD_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote $password.name }}, key: {{ $password.key | default "password" | quote }}}}}
{{- if or (eq .Values.tls.mode "Disabled") (not .Values.tls.clientAuth) }}
- {name: ETCDCTL_USER, value: "root:$(ZETCD_ROOT_PASSWORD)"}
{{- end }}
{{- end }}
{{- if .Values.encryption.keys.name }}
- {name: ZETCD_ENCRYPTION_KEY_FILE, value: /etc/zetcd/encryption/keys}
{{- end }}
{{- if .Values.backup.identity.name }}
- {name: ZETCD_IDENTITY_FILE, value: /etc/zetcd/identity/identity}
{{- end }}
{{- if .Values.backup.metadataCredentials }}
- {name: ZETCD_METADATA_CREDENTIALS, value: "1"}
{{- end }}
{{- range .Values.pod.env }}
- {{ toJson . }}
{{- end }}
volumeMounts:
{{- range .Values.pod.volumeMounts }}
- {{ toJson . }}
{{- end }}
- {name: data, mountPath: /var/lib/zetcd}
- {name: tmp, mountPath: /tmp}
- {name: config, mountPath: /etc/zetcd/config, readOnly: true}
{{- if ne .Values.tls.mode "Disabled" }}
{{- range list "peer" "server" "client" }}
- {name: {{ . }}, mountPath: /etc/zetcd/{{ . }}, readOnly: true}
{{- end }}
{{- end }}
{{- if .Values.encryption.keys.name }}
- {name: encryption, mountPath: /etc/zetcd/encryption, readOnly: true}
{{- end }}
{{- end }}

{{/* The same, with access to the archive. */}}
{{- define "zetcd.archiveContainer" -}}
{{ include "zetcd.container" . }}
{{- if .Values.backup.claim }}
- {name: backups, mountPath: /backup}
{{- end }}
{{- if include "zetcd.foundedName" . }}
- {name: zetcd-founded, mountPath: /etc/zetcd/founded, readOnly: true}
{{- end }}
{{- if .Values.backup.identity.name }}
- {name: identity, mountPath: /etc/zetcd/identity, readOnly: true}
{{- end }}
{{- with .Values.backup.credentials.name }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
{{- end }}

{{- define "zetcd.inOwnNamespace" -}}
{{- include "zetcd.literally" (list "sh" "-c" (.Files.Get "files/namespace.sh") "namespace.sh" .Release.Namespace) }}
{{- end }}

{{/* Begins a command that runs only in the namespace of the release. A single member has no peers to disturb. */}}
{{- define "zetcd.command" -}}
command:
{{- if gt (int .Values.replicas) 1 }}
{{- include "zetcd.inOwnNamespace" . }}
{{- end }}
{{- end }}

{{/* Runs files/volume.py. Takes (list $ job snapshot), and ends within args. */}}
{{- define "zetcd.volumeCommand" -}}
{{- $ := first . }}
{{- $members := include "zetcd.metricsAddresses" $ | fromJson }}
{{- $plan := dict "members" $members "archive" $.Values.backup.to "foundBeside" ($.Values.foundBeside | default list) "snapshot" (last .) "configMap" (include "zetcd.foundedName" $) -}}
workingDir: /var/lib/zetcd
{{ include "zetcd.command" $ }}
{{- if or $.Values.restore.archive $.Values.restore.snapshot }}
{{- include "zetcd.literally" (list "sh" "-c" ($.Files.Get "files/release.sh") "release.sh") }}
{{- end }}
{{- include "zetcd.literally" (list "python3" "-I" "-c" ($.Files.Get "files/volume.py") (index . 1)) }}
args:
- $(POD_NAME)
{{- include "zetcd.literally" (list (toJson $plan)) }}
{{- end }}

{{/* Not empty if the user mounts a volume where the member keeps its store. */}}
{{- define "zetcd.hasOwnMemory" -}}
{{- range .Values.pod.volumeMounts }}{{ if eq (toString .mountPath) "/dev/shm" }}true{{ end }}{{ end }}
{{- end }}

{{- define "zetcd.memberContainer" -}}
name: zetcd
{{- /* With an archive or a restore, an empty cluster is not what is wanted. */}}
{{- if and .Values.storage.ephemeral (not (or .Values.backup.to .Values.restore.archive .Values.restore.snapshot)) }}
{{ include "zetcd.volumeCommand" (list . "supervise" "") }}
- zetcd
{{- else if include "zetcd.foundedName" . }}
{{ include "zetcd.foundedCommand" . }}
- zetcd
{{- else }}
{{ include "zetcd.command" . }}
- zetcd
args:
{{- end }}
- supervise
- /etc/zetcd/config/$(POD_NAME).toml
{{ include "zetcd.container" . }}
{{- if not (include "zetcd.hasOwnMemory" .) }}
- {name: zetcd-memory, mountPath: /dev/shm}
{{- end }}
{{- if include "zetcd.foundedName" . }}
- {name: zetcd-founded, mountPath: /etc/zetcd/founded, readOnly: true}
{{- end }}
{{- if .Values.native.keys.name }}
- {name: native, mountPath: /etc/zetcd/native, readOnly: true}
{{- end }}
ports:
- {name: client, containerPort: 2379}
- {name: peer, containerPort: 2380}
- {name: metrics, containerPort: 2381}
{{- if .Values.native.keys.name }}
- {name: native, containerPort: 2382}
{{- end }}
resources: {{ include "zetcd.resources" . }}
# A start reads the whole log and may copy the store, which can take hours.
startupProbe:
  exec: {command: [python3, -I, /etc/zetcd/config/started.py, "127.0.0.1:2381"]}
  periodSeconds: 2
  timeoutSeconds: 60
  failureThreshold: 21600
# /livez does not depend on the other members; /readyz does.
livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}
{{- end }}

{{/* A native sidecar: it stops after the member, so the last write is archived. */}}
{{- define "zetcd.backupContainer" -}}
{{- $backup := .Values.backup }}
{{- $options := list (print "--to=" $backup.to) (printf "--every=%d" (int $backup.every)) }}
{{- if $backup.window }}
  {{- $options = concat $options (list (print "--keep=" $backup.window) (printf "--keep-daily=%d" (int $backup.keepDaily))) }}
{{- end }}
{{- with $backup.proveEvery }}{{ $options = append $options (print "--prove-every=" .) }}{{ end }}
{{- range $backup.recipients }}{{ $options = append $options (print "--recipient=" .) }}{{ end -}}
name: backup
restartPolicy: Always
command:
{{- include "zetcd.literally" (list "sh" "-c" (.Files.Get "files/archive.sh") "archive.sh" (hasPrefix "/" $backup.to | ternary $backup.to "/tmp")) }}
{{- /* A copy must stay out of the original's archive. A single member may have been rendered without --namespace, though. */}}
{{- if or (ne .Release.Namespace "default") (include "zetcd.seesCluster" .) }}
{{- include "zetcd.inOwnNamespace" . }}
{{- end }}
args:
- zetcd
- backup
- run
- /etc/zetcd/config/$(POD_NAME).toml
{{- include "zetcd.literally" $options }}
{{ include "zetcd.archiveContainer" . }}
resources: {{ include "zetcd.sidecarResources" . }}
{{- end }}

{{/* Without `restore`, it only keeps the members from founding an empty cluster beside the archive of an earlier one. */}}
{{- define "zetcd.restoreContainer" -}}
{{- $restore := .Values.restore }}
{{- $snapshot := $restore.snapshot | ternary "/var/lib/zetcd/snapshot.db" "" }}
{{- $bump := $restore.bumpRevision }}
{{- $command := list "zetcdutl" "snapshot" "restore" $snapshot }}
{{- if $restore.archive }}
  {{- $command = list "zetcd" "backup" "restore" (print "--from=" $restore.archive) }}
  {{- if $bump }}{{ $command = append $command "--above-archive" }}{{ end }}
  {{- with $restore.revision }}{{ $command = append $command (printf "--to-revision=%d" (int64 .)) }}{{ end }}
  {{- with $restore.time }}{{ $command = append $command (print "--to-time=" .) }}{{ end }}
  {{- with $restore.mark }}{{ $command = append $command (print "--to-mark=" .) }}{{ end }}
  {{- with $restore.cluster }}{{ $command = append $command (print "--cluster=" .) }}{{ end }}
{{- end -}}
name: restore
{{ include "zetcd.volumeCommand" (list . "prepare" $snapshot) }}
{{- if or $restore.archive $snapshot }}
{{- include "zetcd.literally" $command }}
- --name=$(POD_NAME)
- --initial-advertise-peer-urls={{ include "zetcd.url" (list . "$(POD_NAME)" 2380) }}
- --initial-cluster={{ include "zetcd.initialCluster" . }}
- --initial-cluster-token={{ include "zetcd.name" . }}
{{- if not (kindIs "invalid" $bump) }}
- --bump-revision={{ int64 $bump }}
{{- end }}
{{- if $bump }}
- --mark-compacted
{{- end }}
{{- end }}
{{ include "zetcd.archiveContainer" . }}
resources: {{ include "zetcd.restoreResources" . }}
{{- end }}
