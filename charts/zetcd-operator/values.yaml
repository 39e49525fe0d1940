# Base name for the chart's Kubernetes objects. Defaults to the release name, or to RELEASE-zetcd-operator when used
# as a subchart with `enabled` set.
fullnameOverride: ""

image:
  # This repository is also used for members if their cluster's spec sets a version but no image.
  repository: localhost/zetcd
  # Defaults to the chart's appVersion.
  tag: ""
imagePullSecrets: []

# Number of operator replicas. One is active, and the others wait to take over its Lease. Members keep running if the
# operator is down.
replicas: 2

# Manage clusters only in this release's namespace. Outside that namespace, the operator then only reads Node
# objects.
ownNamespaceOnly: false

waits:
  # How long the other members must have been ready before the operator restarts or removes a member.
  settle: 30s
  # How long the operator waits for a member to come up before replacing it.
  patience: 10m
  # How long clients are given to reload their certificates at each step of a CA rotation.
  overlap: 24h
  # Interval between periodic checks of a cluster when nothing has changed.
  resync: 30s

resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# Pod affinity rules. If empty, the pods are scheduled on different nodes where possible.
affinity: {}
# The pod's security context. Defaults to the non-root user and group 65532, with the runtime's seccomp profile.
securityContext: {}
