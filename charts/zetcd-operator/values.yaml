# What the objects are named after. Empty = the release, and RELEASE-zetcd-operator in a subchart with `enabled`.
fullnameOverride: ""

image:
  # Also the repository of the members' image, for each spec that names only a version.
  repository: localhost/zetcd
  # Empty = the chart's appVersion.
  tag: ""
imagePullSecrets: []

# One works, and the others wait for its Lease. Members need no operator to keep running.
replicas: 2

# Manage only the namespace of this release, and read nothing else but nodes.
ownNamespaceOnly: false

waits:
  # The other members must have been ready for this time before one is restarted or removed.
  settle: 30s
  # A member that does not come up within this time is replaced.
  patience: 10m
  # The clients' time for each step of a change of the certificate authority.
  overlap: 24h
  # Between two checks of a cluster while nothing happens.
  resync: 30s

resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Empty = the pods prefer different nodes.
affinity: {}
# Of the pod. Empty = user and group 65532, not root, and the runtime's seccomp profile.
securityContext: {}
