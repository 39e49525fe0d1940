"""The command lines of ``zetcd backup``. `zetcd.backup` does the work, and is imported only when it is needed.

`commands` is the group. `archiving` has the commands that write an archive, `checking` those that check it, and
`restoring` those that read from it. They share `options`.
"""
