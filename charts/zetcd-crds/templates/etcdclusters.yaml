apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: etcdclusters.zetcd.dev
  annotations:
    # Deleting this definition would delete every cluster.
    helm.sh/resource-policy: keep
    # Argo CD honours that policy when an application is deleted, but not when it prunes.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  group: zetcd.dev
  scope: Namespaced
  names: {kind: EtcdCluster, plural: etcdclusters, singular: etcdcluster, shortNames: [zetcd]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas, labelSelectorPath: .status.selector}
      additionalPrinterColumns:
        - {name: State, type: string, jsonPath: .status.state}
        - {name: Ready, type: string, jsonPath: .status.ready}
        - {name: Version, type: string, jsonPath: .status.version}
        - {name: Leader, type: string, jsonPath: .status.leader, priority: 1}
        - {name: Endpoint, type: string, jsonPath: .status.endpoint, priority: 1}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
        - {name: Next, type: string, jsonPath: .status.next}
      schema:
        openAPIV3Schema:
          description: A zetcd cluster managed by the operator.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: size(self.metadata.name) <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
              message: the name must begin with a letter and contain at most 40 lower-case letters, digits and hyphens
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              required: [version, storage]
              x-kubernetes-validations:
                - rule: "!has(self.quota) || !isQuantity(self.quota) || !isQuantity(self.storage.size) || quantity(self.storage.size).asApproximateFloat() >= 5.0 * quantity(self.quota).asApproximateFloat()"
                  message: "storage.size must be at least five times the quota: raise storage.size, or lower quota"
                - rule: "!has(self.restore) || has(self.backup) || (has(self.restore.from) && (has(self.restore.from.archive) || has(self.restore.from.snapshot) || has(self.restore.from.volumes) || has(self.restore.from.survivor)))"
                  message: "the cluster has no archive of its own without spec.backup, so restore.from must specify archive, snapshot, volumes or survivor"
                - rule: "!has(oldSelf.restore) || !has(self.restore) || self.restore.id != oldSelf.restore.id || self.restore == oldSelf.restore"
                  message: "a restore cannot be changed: write a new restore.id"
              properties:
                version:
                  description: The version of zetcd, 0.14.0 or later. A change by one minor version triggers a rolling restart. To skip versions, hibernate the cluster first.
                  type: string
                  maxLength: 64
                  x-kubernetes-validations:
                    - rule: self.matches('^[0-9]{1,4}[.][0-9]{1,4}[.][0-9]{1,4}([-.][-.0-9A-Za-z]+)?$')
                      message: write a version such as 0.15.0
                image:
                  description: The container image for spec.version. Defaults to the operator's repository, with the version as the tag.
                  type: string
                  maxLength: 512
                  pattern: '^\S+$'
                replicas:
                  description: The number of voting members. A cluster of 3 survives the loss of one member, and a cluster of 5 the loss of two.
                  type: integer
                  default: 3
                  x-kubernetes-validations:
                    - rule: self in [1, 3, 5, 7]
                      message: write 1, 3, 5 or 7; to stop all members, set hibernated to true
                storage:
                  description: Settings for each member's volume.
                  type: object
                  required: [size]
                  properties:
                    size:
                      description: The size of each volume. A member needs 1Gi plus four times the size of its store's file.
                      type: string
                      maxLength: 16
                      x-kubernetes-validations:
                        - &quantity
                          rule: self.matches('^[0-9]+([.][0-9]+)?[MGT]i?$')
                          message: write a size in Mi, Gi or Ti, such as 8Gi
                        - rule: "!isQuantity(self) || quantity(self).compareTo(quantity('2Gi')) >= 0"
                          message: write at least 2Gi
                        - rule: "!isQuantity(self) || quantity(self).compareTo(quantity(oldSelf)) >= 0"
                          message: "volumes cannot shrink, so the size must be at least its previous value"
                    className:
                      description: The StorageClass of the volumes; if it is unset, Kubernetes uses its default class. Changing it replaces the members one at a time.
                      type: string
                      maxLength: 253
                      pattern: &name '^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'
                    whenDeleted:
                      description: What happens to the volumes when the resource is deleted.
                      type: string
                      enum: [Retain, Delete]
                      default: Retain
                    keepOldVolumes:
                      description: How long to keep the volumes of former members, and volumes that a restore has replaced.
                      type: string
                      default: 24h
                      maxLength: 24
                      x-kubernetes-validations: &duration
                        - rule: self.matches('^([0-9]{1,5}[hms]){1,3}$')
                          message: expected a duration in hours, minutes or seconds, such as 168h, 15m or 30s
                quota:
                  description: The store size at which writes are refused. Defaults to a sixth of storage.size, at most 8Gi.
                  type: string
                  maxLength: 16
                  x-kubernetes-validations:
                    - *quantity
                    - rule: "!isQuantity(self) || quantity(self).compareTo(quantity('1Mi')) >= 0"
                      message: write at least 1Mi
                config:
                  description: Additional settings for each member, as TOML. The operator sets names, URLs, directories and TLS.
                  type: string
                  maxLength: 16384
                tls:
                  description: TLS settings for members and clients.
                  type: object
                  default: {mode: Managed}
                  x-kubernetes-validations:
                    - rule: "has(self.secrets) == (self.mode == 'Provided')"
                      message: tls.secrets is required with the mode Provided, and is not allowed with other modes
                  properties:
                    mode:
                      description: With Managed, members and clients need certificates, which the operator issues and renews. With Provided, you supply the certificates in tls.secrets.
                      type: string
                      enum: [Managed, Provided, Disabled]
                      default: Managed
                      x-kubernetes-validations:
                        - rule: self == oldSelf
                          message: "tls.mode cannot be changed: restore a backup into a new resource"
                    authority:
                      description: Increase this number to rotate the certificate authorities. It must exceed every earlier value to take effect.
                      type: integer
                      minimum: 1
                      maximum: 1000000
                      default: 1
                    clientAuth:
                      description: Whether clients must present a certificate. If false, anyone who can connect has access unless authentication is enabled, for example with auth.rootPassword.
                      type: boolean
                      default: true
                    extraNames:
                      description: Additional DNS names and IP addresses at which clients reach the members.
                      type: array
                      maxItems: 32
                      items: {type: string, maxLength: 253, pattern: '^(([*][.])?[a-z0-9]([-.a-z0-9]*[a-z0-9])?|[0-9a-f]*:[0-9a-f]*:[:0-9a-f]+)$'}
                    secrets:
                      description: Secrets with ca.crt, tls.crt and tls.key, in cert-manager's format. Members pick up changes without a restart.
                      type: object
                      required: [peer, server, client]
                      x-kubernetes-validations:
                        - rule: self == oldSelf
                          message: "tls.secrets cannot be changed; update the contents of the Secrets instead"
                      properties:
                        peer: {description: "The peer certificate, valid for *.NAME-members.NAMESPACE.svc, as server and client. Its authority must sign nothing else.", type: string, maxLength: 253, pattern: *name}
                        server: {description: "The server certificate, valid for *.NAME-members.NAMESPACE.svc and NAME.NAMESPACE.svc.", type: string, maxLength: 253, pattern: *name}
                        client: {description: "The root user's client certificate, signed by the same authority as the server certificate. The operator uses it.", type: string, maxLength: 253, pattern: *name}
                auth:
                  description: Enables authentication. Removing this field does not disable it.
                  type: object
                  required: [rootPassword]
                  properties:
                    rootPassword:
                      description: A Secret with the root user's password. The password is applied only while authentication is still disabled.
                      type: object
                      required: [name]
                      properties:
                        name: {type: string, maxLength: 253, pattern: *name}
                        key: {type: string, maxLength: 253, pattern: '^[-._a-zA-Z0-9]+$', default: password}
                encryption:
                  description: Enables encryption of the members' data at rest.
                  type: object
                  required: [keys]
                  properties:
                    keys:
                      description: A Secret whose key "keys" holds the encryption keys, newest first. Changing it restarts the members.
                      type: object
                      required: [name]
                      properties: &secret
                        name: {type: string, maxLength: 253, pattern: *name}
                native:
                  description: Serves the native protocol on port 2382.
                  type: object
                  required: [keys]
                  properties:
                    keys:
                      description: A Secret with the keys "members.key" and "clients.pub". Members pick up changes without a restart.
                      type: object
                      required: [name]
                      properties: *secret
                pod:
                  description: Settings that are copied into each pod. Changing them restarts the members one at a time.
                  type: object
                  properties:
                    labels: &texts {type: object, maxProperties: 64, additionalProperties: {type: string, maxLength: 1024}}
                    annotations: *texts
                    nodeSelector: *texts
                    resources:
                      description: Resource requirements for the member's container. By default it requests 250m and 512Mi, and has no limits.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    tolerations:
                      type: array
                      maxItems: 32
                      items: &any {type: object, x-kubernetes-preserve-unknown-fields: true}
                    priorityClassName: {type: string, maxLength: 253}
                    serviceAccountName: {type: string, maxLength: 253}
                    imagePullSecrets:
                      type: array
                      maxItems: 16
                      items: {type: object, required: [name], properties: *secret}
                    securityContext:
                      description: A PodSecurityContext that replaces the default, in which the user, group and fsGroup are 65532.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    affinity:
                      description: Affinity rules for the pods. They apply in addition to spec.spread.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        podAntiAffinity:
                          type: object
                          additionalProperties: {type: array, items: *any}
                    topologySpreadConstraints: {description: Additional spread constraints. A constraint without a labelSelector selects this cluster's members., type: array, maxItems: 8, items: *any}
                    volumes: {description: Additional volumes for each pod., type: array, maxItems: 32, items: *any}
                    volumeMounts: {description: Additional volume mounts for zetcd's containers., type: array, maxItems: 32, items: *any}
                    env: {description: Additional environment variables for zetcd's containers., type: array, maxItems: 64, items: *any}
                    initContainers: {description: "Additional init containers. For a sidecar, set restartPolicy to Always.", type: array, maxItems: 8, items: *any}
                service:
                  description: Settings that are copied into both Services.
                  type: object
                  required: [ipFamilyPolicy]
                  properties:
                    ipFamilyPolicy: {type: string, enum: [SingleStack, PreferDualStack, RequireDualStack]}
                spread:
                  description: Whether members must run on different nodes and in different zones.
                  type: object
                  properties:
                    hosts: {type: string, enum: &spread [Required, Preferred, Disabled], default: Required}
                    zones: {type: string, enum: *spread, default: Preferred}
                replaceAfter:
                  description: A member whose node is unreachable is replaced after this time. With 0s, a member is replaced only when its pod is annotated.
                  type: string
                  default: 15m
                  maxLength: 24
                  x-kubernetes-validations: *duration
                paused:
                  description: If true, the operator only reports the cluster's status and renews its certificates.
                  type: boolean
                  default: false
                hibernated:
                  description: If true, all members are stopped, and their volumes are kept.
                  type: boolean
                  default: false
                backup:
                  description: Enables continuous backup. Changing these fields restarts the members one at a time.
                  type: object
                  required: [to]
                  x-kubernetes-validations:
                    - rule: "has(self.claim) ? self.to.matches('^[A-Za-z0-9_][-A-Za-z0-9_/]*$') : self.to.matches('^(s3|gs|az)://[^/]+')"
                      message: set backup.to to s3://, gs:// or az://BUCKET/FOLDER; or set backup.claim, and set backup.to to a directory on that claim
                    - rule: "!(self.window + self.baseEvery).matches('^([0-9]+[hms])+$') || duration(self.window) >= duration(self.baseEvery)"
                      message: "window must be at least baseEvery: raise window, or lower baseEvery"
                    - rule: "!self.every.matches('^([0-9]+[hms])+$') || duration(self.every) >= duration('1s') && duration(self.every) <= duration('1h')"
                      message: backup.every must be between 1s and 1h
                    - rule: "!(self.baseEvery + self.proveEvery).matches('^([0-9]+[hms])+$') || duration(self.baseEvery) >= duration('1m') && duration(self.proveEvery) >= duration('1m')"
                      message: baseEvery and proveEvery must be at least 1m
                  properties:
                    to: {description: "The location of the archive: a URL such as s3://bucket/prod, or a directory on backup.claim.", type: string, maxLength: 1024}
                    claim: {description: A ReadWriteMany claim that holds the archive., type: string, maxLength: 253, pattern: *name}
                    credentials: &credentials
                      description: A Secret whose keys become the archiver's environment, such as AWS_ACCESS_KEY_ID.
                      type: object
                      required: [name]
                      properties: *secret
                    metadataCredentials:
                      description: Whether to fetch the pod's credentials from the cloud provider's metadata service.
                      type: boolean
                      default: false
                    recipients:
                      description: Public keys used to encrypt the archive.
                      type: array
                      maxItems: 16
                      items: {type: string, pattern: '^age1[a-z0-9]{58}$'}
                    identity: &identity
                      description: A Secret whose key "identity" holds the secret key needed to verify or restore an encrypted archive.
                      type: object
                      required: [name]
                      properties: *secret
                    every: {description: Maximum delay before a change is archived., type: string, default: 10s, maxLength: 24, x-kubernetes-validations: *duration}
                    window: {description: How far back a point-in-time restore can go., type: string, default: 168h, maxLength: 24, x-kubernetes-validations: *duration}
                    baseEvery: {description: Time between base backups., type: string, default: 24h, maxLength: 24, x-kubernetes-validations: *duration}
                    proveEvery: {description: Time between test restores., type: string, default: 24h, maxLength: 24, x-kubernetes-validations: *duration}
                    resources:
                      description: Resource requirements for the archiver's container. By default it requests 50m and 128Mi. It inherits the member's limits only if Kubernetes rejects the pod without them.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                restore:
                  description: Replaces the cluster's data with restored data. The restore runs once for each value of restore.id.
                  type: object
                  required: [id]
                  x-kubernetes-validations:
                    - rule: "!has(self.at) || !has(self.from) || !(has(self.from.snapshot) || has(self.from.volumes) || has(self.from.survivor))"
                      message: "a restore point can only be selected in an archive; remove restore.at"
                  properties:
                    id: {description: A name for this restore. It must differ from the ids of this resource's earlier restores., type: string, maxLength: 63, pattern: *name}
                    acceptOldLeases: {description: "Continue from a survivor even if its volume has no room to end the old leases. Clients may then keep locks that they have lost.", type: boolean}
                    bumpRevision: {description: "By default, the revision jumps and old leases expire. For a planned move, 0 keeps revisions, history and leases. Any other number is added to the revision.", type: integer, format: int64, minimum: 0, maximum: 1000000000000000}
                    from:
                      description: What to restore from. The default is the cluster's own archive.
                      type: object
                      x-kubernetes-validations:
                        - rule: "[has(self.archive), has(self.snapshot), has(self.volumes), has(self.survivor)].filter(x, x).size() <= 1"
                          message: write only one of archive, snapshot, volumes and survivor
                        - rule: "!has(self.snapshot) || has(self.claim)"
                          message: "a snapshot is a file on a claim: write from.claim"
                        - rule: "!has(self.archive) || has(self.claim) != self.archive.matches('^(s3|gs|az)://')"
                          message: set from.archive to s3://, gs:// or az://BUCKET/FOLDER; or set from.claim, and set from.archive to a directory on that claim
                      properties:
                        archive: {description: "The URL of an archive, or its directory on from.claim.", type: string, minLength: 1, maxLength: 1024}
                        cluster: {description: "The folder to restore from the archive, as shown by zetcd backup folders.", type: string, pattern: '^[-0-9a-f]{1,33}$'}
                        credentials: *credentials
                        identity: *identity
                        snapshot: {description: The path of an etcd or zetcd snapshot file on from.claim., type: string, minLength: 1, maxLength: 1024}
                        claim: {description: The claim that holds the snapshot or the archive., type: string, maxLength: 253, pattern: *name}
                        volumes: {description: "The retained volumes to restore from, as named in status.keptVolumes or in the label zetcd.dev/volumes. Unless bumpRevision is 0, the cluster is recovered from the leader that their members elect.", type: string, maxLength: 63, pattern: *name}
                        survivor: {description: "The surviving member from which to recover the cluster after a loss of quorum.", type: string, maxLength: 63, pattern: *name}
                    at:
                      description: The point in the archive to restore. Defaults to the latest point.
                      type: object
                      x-kubernetes-validations:
                        - rule: "[has(self.time), has(self.revision), has(self.mark)].filter(x, x).size() <= 1"
                          message: specify only one of time, revision and mark
                      properties:
                        time: {description: "The time to restore, such as 2026-12-18T14:03:21Z.", type: string, format: date-time}
                        revision: {type: integer, format: int64, minimum: 1}
                        mark: {description: The name of a mark created with zetcd backup mark., type: string, minLength: 1, maxLength: 128}
                foundBeside:
                  description: The archive's folders that a new cluster may ignore, as shown by zetcd backup folders. Unless all are listed, a new cluster can start only from the default folder.
                  type: array
                  maxItems: 64
                  items: {type: string, pattern: '^[-0-9a-f]{1,33}$'}
            status:
              type: object
              properties:
                record: {description: The operator's internal state. It is derived from the volumes if it is missing., type: string}
                observedGeneration: {type: integer, format: int64}
                state: {type: string}
                next: {description: "What the operator is doing or waiting for, or the command that you need to run.", type: string}
                rule: {description: The operator's rule that produced status.next., type: string}
                ready: {type: string}
                replicas: {type: integer}
                selector: {type: string}
                version: {type: string}
                leader: {type: string}
                clusterId: {description: The id that identifies this cluster in its archive., type: string}
                volumes: {description: The name of the set of volumes in use., type: string}
                endpoint: {type: string}
                clientSecret: {description: "The Secret that contains ca.crt and the root user's tls.crt and tls.key.", type: string}
                members: &rows {type: array, items: {type: object, additionalProperties: {type: string}}}
                backup: {type: object, additionalProperties: {type: string}}
                keptVolumes: *rows
                recoveryChoices: *rows
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status]
                    properties:
                      type: {type: string}
                      status: {type: string}
                      reason: {type: string}
                      message: {type: string}
                      lastTransitionTime: {type: string, format: date-time}
                      observedGeneration: {type: integer, format: int64}
