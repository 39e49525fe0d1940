"""The operator's I/O layer, which communicates with the apiserver and the members but makes no decisions.

The `loop` module runs one task per resource. On each reconcile pass, `observe` builds a `ObservedState` and `act`
executes the resulting decision. Only the operator instance that holds the Lease takes any action. All apiserver calls
go through `kube`.
"""
