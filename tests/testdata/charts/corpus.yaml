# Values of the charts, and specs of the operator's resource, as users write them. The test adds a spec's version.
zetcd:
  defaults: {}
  single: {replicas: 1, tls: {mode: Disabled}, backup: {to: prod, claim: archive}}
  events:
    storage: {size: 6Gi, ephemeral: true}
    monitoring: {exceptAlerts: [ZetcdNotArchived]}
  limits:
    tls: {mode: Managed}
    resources: {requests: {cpu: 1, memory: 4Gi}, limits: {cpu: 4, memory: 4Gi}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}, window: 48h}
  smallest-volume: {storage: {size: 10Gi, className: fast}, quota: 2Gi, restore: {snapshot: true}}
  everything:
    replicas: 5
    image: {repository: example.org/zetcd, tag: 1.2.3, pullSecrets: [pull]}
    config: {auto-compaction-retention: 1h}
    tls: {mode: Provided, clientAuth: false, secrets: {peer: p, server: s, client: c}}
    encryption: {keys: {name: keys}}
    native: {keys: {name: native}}
    backup: {to: gs://bucket/prod, metadataCredentials: true, resources: {limits: {memory: 256Mi}}}
    restore: {archive: gs://bucket/old, mark: before}
    pod: {labels: {team: a}, serviceAccountName: zetcd}
    service: {type: NodePort}
  rendered-once: {tls: {mode: Managed, newAuthorities: true, extraNames: [db.example.org]}}
  cloud-identity: {backup: {to: az://container/prod}, pod: {serviceAccountName: zetcd}}
  platform:
    fullnameOverride: store
    tls: {mode: Provided, secrets: {peer: p, server: s, client: c}}
    encryption: {keys: {name: keys}}
    resources: {requests: {cpu: 1, memory: 4Gi}, limits: {cpu: 4, memory: 4Gi}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}, window: 48h}
    service: {ipFamilyPolicy: PreferDualStack}
    pod:
      initContainers: [{name: proxy, restartPolicy: Always, resources: {limits: {cpu: 1, memory: 64Mi}}}]
      volumes: [{name: memory, emptyDir: {medium: Memory}}]
      volumeMounts: [{name: memory, mountPath: /dev/shm}]
  passwords:
    auth: {rootPassword: {name: root, key: secret}}
    tls: {clientAuth: false}
    resources: {limits: {cpu: 4, memory: 4Gi}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}}
subchart:
  plain: {backup: {to: s3://bucket/prod}}
  conditional: {enabled: true, tls: {mode: Disabled}}
  named: {enabled: true, fullnameOverride: store}
  passwords: {enabled: true, tls: {mode: Disabled}, auth: {rootPassword: {name: root}}}
zetcd-operator:
  defaults: {}
  one-namespace: {ownNamespaceOnly: true, replicas: 1, waits: {settle: 1m}}
  named: {fullnameOverride: operator, podLabels: {team: a}, securityContext: {runAsNonRoot: true}}
specs:
  smallest: {storage: {size: 12Gi}}
  limits:
    storage: {size: 10Gi, className: fast}
    quota: 2Gi
    tls: {mode: Disabled}
    native: {keys: {name: native}}
    pod: {resources: {requests: {cpu: "1", memory: 4Gi}, limits: {cpu: "4", memory: 4Gi}}}
    backup: {to: prod, claim: archive}
  platform:
    storage: {size: 12Gi}
    tls: {mode: Provided, secrets: {peer: p, server: s, client: c}}
    service: {ipFamilyPolicy: PreferDualStack}
    pod: {resources: {limits: {cpu: "4", memory: 4Gi}}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}, resources: {limits: {memory: 256Mi}}}
  passwords:
    storage: {size: 12Gi}
    auth: {rootPassword: {name: root, key: secret}}
    tls: {clientAuth: false}
    pod: {resources: {limits: {cpu: "4", memory: 4Gi}}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}}
