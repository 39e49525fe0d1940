"""Parts of the apply actor that are not its loop.

How it works
    `store_opening` finds the store to start with, and `store_failures` remembers that a store may be damaged.
    `answers` sends results and events. `leader_duties` runs the leases, `members` spreads the member table, and
    `proposer` proposes for both.
    `standby` serves the local socket of a standby, and confirms a hold.
    `long_entry` follows an entry that takes many slices, and `entry_mark` remembers the one that apply has died of.
    `background_work` compacts and defragments; `pace` cuts such tasks into slices, so that no batch waits for long.
    `store_encryption` encrypts the store with another key, and `store_conversion` gives it the cluster's format.
    `store_moves` keeps a store in memory within its budget.
    `metrics` has what apply measures; `log_lines` logs alarms and changes of users.
"""
