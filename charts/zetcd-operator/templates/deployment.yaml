{{- $name := include "zetcd-operator.name" . }}
{{- $labels := dict "app.kubernetes.io/name" "zetcd-operator" "app.kubernetes.io/instance" $name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name | quote }}
  labels: {{ toJson $labels }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{ toJson $labels }}
  template:
    metadata:
      labels: {{ merge (dict) $labels (.Values.podLabels | default dict) | toJson }}
      annotations: {{ .Values.podAnnotations | default dict | toJson }}
    spec:
      serviceAccountName: {{ $name | quote }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      priorityClassName: {{ .Values.priorityClassName | quote }}
      tolerations:
        # The operator is needed most when a node fails, so it does not wait the usual five minutes on that node.
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
        {{- range .Values.tolerations }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ toJson $labels }}
      {{- end }}
      {{- with .Values.securityContext }}
      securityContext: {{ toJson . }}
      {{- else }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      {{- end }}
      containers:
        - name: operator
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          command:
            - zetcd
            - operator
            - --image-repository={{ .Values.image.repository }}
            {{- if .Values.ownNamespaceOnly }}
            - --namespace={{ .Release.Namespace }}
            {{- end }}
            {{- range $name, $duration := .Values.waits }}
            - --{{ $name }}={{ $duration }}
            {{- end }}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        # Holds the clusters' client keys while they are used.
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
