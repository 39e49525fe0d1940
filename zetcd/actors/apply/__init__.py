"""The tasks that the apply actor performs besides applying log entries.

The `store_opening` module selects the store to use at startup. The `parts` module plugs the handling of responses,
leases, the member table and standby clusters into the actor's event loop. The `store_upkeep` module coordinates
background work on the store, which runs in short slices (see `pace`) so that writes are never delayed for long.
"""
