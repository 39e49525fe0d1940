# A second store for the events of a kube-apiserver whose objects are in the release `main`:
#
#   helm install events charts/zetcd --values charts/zetcd/examples/events.yaml
#
# Its notes print the apiserver's flag --etcd-servers-overrides.

# Events expire after an hour. They need no volume and no backup.
backup:
  to: ""
storage:
  size: 6Gi
  ephemeral: true

# The apiserver has one authority and one certificate for all its stores.
tls:
  clientAuthorityOf: main

monitoring:
  exceptAlerts: [ZetcdNotArchived]
