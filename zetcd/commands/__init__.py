"""Implements the command-line tools: `zetcd` and its subcommands, `zetcdctl` and `zetcdutl`.

How it works
    `main` defines the ``zetcd`` command. Most subcommands have a module or package of their own, which is imported
    on first use to keep startup fast. Both ``zetcd supervise`` and ``zetcd etcd`` start a member through
    `supervise`.
"""
