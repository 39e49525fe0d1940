"""The operator's reconciliation rules.

Each rule is a pure function that takes a `Cluster` and returns a step, or None if the rule does not apply.

`zetcd.operator.decide` defines the order in which the rules run.
"""
