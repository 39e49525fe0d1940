"""zetcdctl, a command-line client for both zetcd and etcd.

It supports etcdctl's commands, flags, environment variables and output formats.

How it works
    `main` is the entry point. `command_line` imports only the module for the requested command, which reads its
    flags and the `global_flags` with `zetcd.commands.flag_parser`. `quick_path` skips most imports for the
    everyday reads and writes of keys, and for health checks. Each command module contains a group of related commands,
    which get their client and printer from `cli.Cli`. A printer (`simple`, `fields`, `json_output` or `table`) renders
    a response as bytes.
    Keys and values are printed as is in the simple format, as quoted Go strings in the fields format, and as base64 in
    JSON.

    The endpoint scheme determines the protocol. Endpoints with ``tcp://`` or no scheme use the native protocol, and
    those with ``http://`` or ``https://`` use the etcd API. Commands work the same way with either protocol.

    Differences from etcdctl are listed in docs/coding/zetcdctl.md.

Worked example
    $ zetcdctl put name Ada
    OK
    $ zetcdctl get name --write-out=fields | grep Value
    "Value" : "Ada"

Limits
    ``check datascale`` and the discovery flags report that they are not supported, and exit with status 1. There is
    no protobuf output format. The keep-alive and message size flags are accepted but have no effect.
"""
