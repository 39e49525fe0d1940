"""The command lines of ``zetcd standby``; `zetcd.standby` does the work.

`commands` is the group, `options` what its commands share, and `running` is ``run``.
"""
