r"""Implements `zetcd etcd`, which starts a member from an etcd 3.6 or 3.7 configuration.

The configuration can consist of flags, environment variables or a file.

How it works
    `flags` lists every flag along with its type and its default in etcd. It also records whether zetcd supports the
    flag, ignores it with a warning, or rejects it because ignoring it would be dangerous. `command_line` parses flags
    and environment variables, and `config_file` parses the configuration file. As in etcd, a configuration file
    overrides everything else, and setting both a flag and its environment variable is a fatal error. `checks` rejects
    the same values as etcd, with the same messages. `translation` converts the settings to a zetcd configuration, which
    is then validated as usual. `running` runs the member in the foreground under the same supervisor as
    `zetcd supervise`, and writes logs in etcd's format. In the image that replaces etcd's, the command `etcd` is
    `container`, which adds the rules of `volumes`, `bitnami` and `root_password`.

Worked example
    zetcd etcd --name a --listen-client-urls http://127.0.0.1:2379 \
        --advertise-client-urls=http://127.0.0.1:2379 -snapshot-count 5000

    is equivalent to the following TOML, with etcd's defaults for any omitted settings:

    name = "a"
    data-dir = "a.etcd"
    listen-peer-urls = ["http://localhost:2380"]     # the scheme affects the ids; peers use ZeroMQ
    listen-client-urls = ["http://127.0.0.1:2379"]
    snapshot-count = 5000
    logger = "zap"
    [gateway]
    native-processes = 0                             # open only the ports that etcd would open

Deliberate differences from etcd
    An unknown key in the configuration file produces a warning, and `ignored` refuses a start if a setting without
    effect would leave the member open or empty. As in etcd, self-signed certificates are stored in
    ``<data-dir>/fixtures``. Also as in etcd, if a signal stops the process, the exit status identifies the signal.

Limits
    ``etcd gateway``, ``etcd grpc-proxy`` and discovery are not supported. Unlike etcd, zetcd does not detect and
    advertise the host's default address when a member listens on all interfaces.
"""
