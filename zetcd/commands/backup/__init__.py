"""The command lines of ``zetcd backup``. `zetcd.backup` does the work."""
