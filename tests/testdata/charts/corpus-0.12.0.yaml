# Values of the charts, and specs of the operator's resource, as users of 0.12.0 write them. Never change a case.
zetcd:
  defaults: {}
subchart: {}
zetcd-operator:
  defaults: {}
specs:
  defaults:
    version: 0.12.0
    storage: {size: 12Gi}
