replicas: 3
image:
  repository: localhost/zetcd
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
storage:
  size: 12Gi
  className: ""
  ephemeral: false
quota: ""
config: {}
tls:
  mode: Generated
  clientAuth: true
  extraNames: []
  extraAddresses: []
  days: 1825
  generation: 1
  clientAuthorityOf: ""
  secrets:
    peer: ""
    server: ""
    client: ""
encryption:
  keysSecret: ""
native:
  keysSecret: ""
backup:
  to: ""
  claim: ""
  credentialsSecret: ""
  metadataCredentials: false
  recipients: []
  identitySecret: ""
  every: 10
  keep: 7d
  keepDaily: 30
  proveEvery: 24h
  resources:
    requests: {cpu: 50m, memory: 128Mi}
restore:
  archive: ""
  revision: 0
  time: ""
  mark: ""
  cluster: ""
  snapshot: false
resources: {}
spread:
  hosts: Required
  zones: Preferred
pod:
  labels: {}
  annotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  serviceAccountName: ""
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
service:
  type: ClusterIP
  annotations: {}
networkPolicy:
  enabled: false
  allowFrom: [{podSelector: {}}]
  monitoringFrom: [{namespaceSelector: {}}]
monitoring:
  enabled: false
  labels: {}
  exceptAlerts: []
  dashboard: false
