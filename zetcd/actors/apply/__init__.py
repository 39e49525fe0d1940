"""The tasks that the apply actor performs besides applying log entries.

The `store_opening` module selects the store to use at startup. The `parts` module connects the actor's event loop to
the code that handles responses, leases, the member table and standby clusters. The `store_upkeep` module coordinates
background work on the store. This work runs in short slices (see `pace`), so that writes are never delayed for long.
"""
