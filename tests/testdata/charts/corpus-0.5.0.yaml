# Values of the charts, and specs of the operator's resource, as users of 0.5.0 write them. Never change a case.
zetcd:
  defaults: {}
  passwords:
    auth: {rootPassword: {name: root, key: secret}}
    tls: {clientAuth: false}
    resources: {limits: {cpu: 4, memory: 4Gi}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}}
subchart:
  passwords: {enabled: true, tls: {mode: Disabled}, auth: {rootPassword: {name: root}}}
zetcd-operator:
  defaults: {}
specs:
  passwords:
    version: 0.5.0
    storage: {size: 12Gi}
    auth: {rootPassword: {name: root, key: secret}}
    tls: {clientAuth: false}
    pod: {resources: {limits: {cpu: "4", memory: 4Gi}}}
    backup: {to: s3://bucket/prod, credentials: {name: s3}}
