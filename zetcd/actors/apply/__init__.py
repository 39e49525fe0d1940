"""Parts of the apply actor that are not its loop.

How it works
    `store_opening` finds the store to start with, and `store_failures` remembers that a store may be damaged.
    `entry_mark` remembers the entry that apply has died of.
    `pace` cuts long tasks into slices, so that no batch waits for long.
    `store_encryption` encrypts the store with another key.
    `figures` has the metrics; `alarm_log` and `auth_log` log alarms and changes of users.

Not implemented
    Executing anything: that is `zetcd.apply`.
"""
