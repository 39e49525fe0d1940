"""The command lines of ``zetcd backup``: `commands` and their shared `options`. `zetcd.backup` does the work."""
