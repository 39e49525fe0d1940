"""Defines the ``zetcd backup`` commands. The implementation is in `zetcd.backup`, which is imported lazily.

`commands` defines the command group. The commands that write to an archive are in `archiving`, those that check it are
in `checking`, and those that read from it are in `restoring`. Their shared options are in `options`.
"""
