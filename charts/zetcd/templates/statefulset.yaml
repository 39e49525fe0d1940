{{- include "zetcd.completeValues" . -}}
{{- include "zetcd.checkValues" . }}
{{- include "zetcd.checkChanges" . }}
{{- $v := .Values }}
{{- $members := include "zetcd.members" . | splitList " " }}
{{- $selector := dict "matchLabels" (include "zetcd.selector" . | fromYaml) }}
{{- $restores := or $v.restore.archive $v.restore.snapshot }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "zetcd.name" . | quote }}
  labels: {{- include "zetcd.labels" . | nindent 4 }}
  annotations:
    zetcd.dev/members: {{ include "zetcd.initialCluster" . }}
    zetcd.dev/chart-path: {{ include "zetcd.chartPath" . | quote }}
    zetcd.dev/storage: {{ include "zetcd.storage" . | quote }}
    {{- if eq (include "zetcd.issuer" .) "job" }}
    # Argo CD does not compare hooks, so this makes it run the certificate Job after a change. It restarts no pod.
    zetcd.dev/certificates: {{ include "zetcd.certificatePlan" . | sha256sum | quote }}
    {{- end }}
spec:
  replicas: {{ $v.replicas }}
  serviceName: {{ include "zetcd.name" . }}-members
  # Founders wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector.matchLabels $v.pod.labels | toJson }}
      # The files are part of the template, so a bad setting reaches only the pod that is updated first.
      annotations:
        kubectl.kubernetes.io/default-container: zetcd
        zetcd.dev/started.py: {{ .Files.Get "files/started.py" | toJson }}
        {{- range $members }}
        zetcd.dev/{{ . }}.toml: | {{- include "zetcd.config" (list $ .) | trim | nindent 10 }}
        {{- end }}
        {{- range $key, $value := $v.pod.annotations }}
        {{ toJson $key }}: {{ toJson $value }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- with $v.pod.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "zetcd.podSettings" . | nindent 6 }}
      {{- include "zetcd.placement" . | nindent 6 }}
      {{- if or $restores $v.backup.to $v.pod.initContainers }}
      initContainers:
      {{- range $v.pod.initContainers }}
      - {{ toJson . }}
      {{- end }}
      {{- if or $restores $v.backup.to }}
      - {{ include "zetcd.restoreContainer" . | indent 8 | trim }}
      {{- end }}
      {{- if $v.backup.to }}
      - {{ include "zetcd.backupContainer" . | indent 8 | trim }}
      {{- end }}
      {{- end }}
      containers:
      - {{ include "zetcd.memberContainer" . | indent 8 | trim }}
      volumes:
      - {name: tmp, emptyDir: {}}
      - name: config
        downwardAPI:
          items:
          - {path: started.py, fieldRef: {fieldPath: "metadata.annotations['zetcd.dev/started.py']"}}
          {{- range $members }}
          - {path: {{ . }}.toml, fieldRef: {fieldPath: "metadata.annotations['zetcd.dev/{{ . }}.toml']"}}
          {{- end }}
      {{- $secrets := dict "encryption" $v.encryption.keys.name "identity" $v.backup.identity.name "native" $v.native.keys.name }}
      {{- if ne $v.tls.mode "Disabled" }}
      {{- range list "peer" "server" "client" }}
      {{- $_ := set $secrets . (include "zetcd.secret" (list $ .)) }}
      {{- end }}
      {{- end }}
      {{- range $volume, $secret := $secrets }}
      {{- if $secret }}
      - {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}} # r--r-----
      {{- end }}
      {{- end }}
      {{- if not (include "zetcd.hasOwnMemory" .) }}
      {{- /* It has no size: the member keeps its store within a share of its memory limit. */}}
      - {name: zetcd-memory, emptyDir: {medium: Memory}}
      {{- end }}
      {{- if include "zetcd.foundedName" . }}
      - {{ include "zetcd.foundedVolume" . | indent 8 | trim }}
      {{- end }}
      {{- range $v.pod.volumes }}
      - {{ toJson . }}
      {{- end }}
      {{- with $v.backup.claim }}
      - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
      {{- end }}
  {{- if $v.storage.ephemeral }}
      - {name: data, emptyDir: {sizeLimit: {{ $v.storage.size }}}}
  {{- else }}
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
      annotations:
        zetcd.dev/members: {{ include "zetcd.initialCluster" . }}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $v.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources: {requests: {storage: {{ $v.storage.size }}}}
  {{- end }}
