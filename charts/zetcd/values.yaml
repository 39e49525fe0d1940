# These values are documented in `zetcd manual kubernetes`. Unknown keys are rejected, except for `enabled`, which
# a parent chart may set.

# Base name for the chart's Kubernetes objects. Defaults to the release name, or to RELEASE-zetcd when used as a
# subchart with `enabled` set. It cannot be changed after installation.
fullnameOverride: ""

# Number of members: 1, 3, 5 or 7. It cannot be changed after installation.
replicas: 3

# Build the image with `make image`, and push it to your own registry.
image:
  repository: localhost/zetcd
  # 0.14.0 or later. Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

storage:
  # Size of each member's volume, in Mi, Gi or Ti. The recommended size is seven times the quota.
  size: 12Gi
  # The StorageClass, or empty for the default class. Never use NFS.
  className: ""
  # Keep a member's data only as long as its pod exists. If a majority of the pods are lost at once, all members restart
  # empty. Use this only for tests and Kubernetes events.
  ephemeral: false

# Store size at which the NOSPACE alarm is raised. Defaults to one sixth of storage.size, up to a maximum of 8Gi.
quota: ""

# Additional zetcd settings, such as {auto-compaction-retention: 1h, raft: {founding-wait: 2}}. See
# `zetcd manual configuration`.
config: {}

tls:
  # The TLS mode: Managed, Provided or Disabled. It cannot be changed to or from Disabled after installation.
  mode: Managed
  # In Managed mode, create new CAs if their Secrets have been lost. With `helm template`, this replaces both CAs.
  # Enable it for a single command only, and never with Argo CD.
  newAuthorities: false
  # Require client certificates. Disable this if clients authenticate with only a password.
  clientAuth: true
  # In Managed mode, additional DNS names and IP addresses that clients use to reach the members.
  extraNames: []
  extraAddresses: []
  # In Managed mode, the number of days for which certificates are valid. The CAs are valid for ten years.
  days: 1825
  # In Managed mode, increase this number to reissue the certificates. Members load them without a restart.
  generation: 1
  # In Managed mode, the name of another release in this namespace whose client certificates this cluster accepts.
  clientAuthorityOf: ""
  # In Provided mode, the names of Secrets that contain ca.crt, tls.crt and tls.key in cert-manager's format.
  secrets:
    peer: ""
    server: ""
    # The client certificate that zetcdctl uses inside the pods.
    client: ""

auth:
  # The Secret and key that contain the root user's password. If authentication is disabled, the pods enable it using
  # this password.
  rootPassword: {name: "", key: password}

encryption:
  # Secret whose `keys` entry is used as the encryption-key-file. Restart the pods after changing it.
  keys: {name: ""}

native:
  # Secret with the entries `members.key` and `clients.pub`. Setting it enables the native protocol on port 2382.
  keys: {name: ""}

backup:
  # URL of the archive, such as s3://bucket/prod. If empty, backups are disabled.
  to: ""
  # A ReadWriteMany PersistentVolumeClaim to use instead of an object store. If this is set, `to` specifies a
  # directory on that volume. For example, prod appears in the pods as /backup/prod.
  claim: ""
  # Secret whose entries, such as AWS_ACCESS_KEY_ID, are set as environment variables for backups. They are not
  # exposed to members.
  credentials: {name: ""}
  # Use the cloud provider's workload identity for pod.serviceAccountName.
  metadataCredentials: false
  # Public keys (age1...) used to encrypt the archive.
  recipients: []
  # Secret whose `identity` entry contains the secret key required to verify or restore an encrypted archive.
  identity: {name: ""}
  # Maximum delay before a change is archived, in seconds.
  every: 10
  # How far back a point-in-time restore can go. If empty, nothing is ever deleted from the archive.
  window: 168h
  keepDaily: 30
  # Interval between test restores, or empty to disable them.
  proveEvery: 24h
  # Resource requirements for the archiver and restore containers. Add limits if a ResourceQuota requires them.
  # Request 256Mi if a store above 32 MiB is archived to a bucket.
  resources:
    requests: {cpu: 50m, memory: 128Mi}

# If the archive already contains backups of other clusters, they must all be listed here before a new, empty cluster
# can start. Copy the list from the output of `kubectl logs POD -c restore`.
foundBeside: []

rbac:
  # Without backups, create a Role that lets the pods record in the ConfigMap NAME-founded that the cluster has served.
  # If you may not create Roles, disable this, and have pod.serviceAccountName allowed to patch that ConfigMap.
  create: true

# Restores a backup into empty volumes, unless the cluster is already serving. Remove these values after the restore.
restore:
  # URL of the archive, or its directory on the claimed volume. The claim, credentials and identity settings are
  # taken from `backup`.
  archive: ""
  # Set at most one of revision, time and mark. By default, the latest point in the archive is restored. If a gap
  # prevents that, the restore container fails, and its log names the revision to set here.
  revision: 0
  time: ""
  mark: ""
  # The folder to restore, as shown by `zetcd backup folders`. Set this if the archive has no default folder.
  cluster: ""
  # Restore a snapshot instead of an archive. Each pod waits for you to copy a zetcd or etcd snapshot file into it.
  snapshot: false
  # By default, the revision jumps and old leases expire, because writes may have been lost. For a planned move, set
  # this to 0, which keeps revisions, history and leases. Any other number is added to the revision.
  bumpRevision: null

# Defaults to requests of 250m CPU and 512Mi of memory, and a memory limit of 1Gi plus half of the quota. If you set
# your own memory limit, set config.gateway.write-response-bytes-max to one eighth of that limit. Do not set a CPU
# limit, because throttling delays heartbeats and triggers elections.
resources: {}

spread:
  # Whether to spread members across hosts and across zones. Each value is Required, Preferred or Disabled.
  hosts: Required
  zones: Preferred

pod:
  labels: {}
  annotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  serviceAccountName: ""
  # The following values use the Kubernetes types. affinity and topologySpreadConstraints apply in addition to `spread`.
  affinity: {}
  topologySpreadConstraints: []
  volumes: []
  # To add a sidecar, give its container restartPolicy: Always.
  initContainers: []
  # volumeMounts and env are added to each of zetcd's containers.
  volumeMounts: []
  env: []
  # On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}

service:
  type: ClusterIP
  # IP family policy for both Services: SingleStack, PreferDualStack or RequireDualStack. By default, they use the
  # cluster's primary IP family.
  ipFamilyPolicy: ""
  annotations: {}

networkPolicy:
  enabled: false
  # NetworkPolicy peers that may reach the client ports (allowFrom) and the metrics port (monitoringFrom).
  allowFrom: [{podSelector: {}}]
  monitoringFrom: [{namespaceSelector: {}}]

monitoring:
  # Create a PodMonitor and a PrometheusRule for the Prometheus Operator.
  enabled: false
  # Labels that your Prometheus instance uses to select the PodMonitor and the PrometheusRule.
  labels: {}
  # Names of alerts to exclude, such as ZetcdNotArchived.
  exceptAlerts: []
  # Create a ConfigMap that contains the Grafana dashboard and has the grafana_dashboard label.
  dashboard: false
