"""The Kubernetes operator: keeps each resource ``EtcdCluster`` running as its spec says.

One task for each resource repeats three steps. It remembers nothing between them, so it may die after any call.

    observe   Kubernetes and the members  ->  World            effects/
    decide    World  ->  Decision                              pure: no clock, no client
    act       each action of the decision, with a precondition  effects/

    spec            what the user writes          world       what is observed, and what must survive
    cluster         a world, joined by member     actions     what can be done
    decide          the order of the rules        rules/      the rules
    report          the status of the resource    manifests   pods, claims, services and the budget
    member_config   a member's TOML file          names       names, labels and URLs
    placement       where a pod may run

Limits
    Unlike the chart, the operator does not support ephemeral storage.
"""
