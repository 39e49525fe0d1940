"""Implements the commands for setting up a production cluster.

The commands are ``zetcd init``, ``join``, ``grant``, ``renew`` and ``rotate``.

How it works
    Each machine has two sources of truth. ``config.toml`` is generated once and then maintained by the administrator,
    and ``join.secret`` contains the cluster's keys. All other files are derived from these two. Commands do not record
    their progress. Instead, they determine the next step from the files on disk and the member list, so they can safely
    be killed and rerun.

Invariants
    - Before a disk key is given to any member, it is stored in the archive, encrypted with the recovery file's public
      key.
    - The system user that runs the member cannot read any CA private key.
    - Secrets never appear in messages or on command lines.
"""
