"""The Kubernetes operator, which reconciles each ``EtcdCluster`` resource with its spec.

Each resource has its own task, which runs the following three steps in a loop. The task keeps no state between passes,
so it can safely crash after any API call.

    observe   Kubernetes and the members  ->  ObservedState    effects/
    decide    ObservedState  ->  Decision                      pure (no clock or client)
    act       run each action, guarded by a precondition       effects/

The `spec` module defines the user's desired state, `world` defines the observed state, and `actions` defines the
actions that the operator can take. `decide` runs the functions in `rules` in a fixed order.

Limits
    Unlike the Helm chart, the operator does not support ephemeral storage.
"""
