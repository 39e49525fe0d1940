"""The answers that a gateway reads from its store, each as a generator of short steps.

`zetcd.gateway.read_server` runs them: it gives each step a fresh view, and decides whose step is next.

Files
    turn          what a step sees and yields      ranges    ranges and read-only transactions
    long_lists    lists that stay encoded          records   hashes, leases, a key's changes, alarms, users and limits
    pages         the limits of a page             children  one level of keys
    walk          all that a caller may read below a prefix, for `sizes` (keys and bytes of each child) and `search`
"""
