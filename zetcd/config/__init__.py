r"""The configuration of a node: read once, checked whole, frozen, handed down in sections.

How it works
    A TOML file holds etcd's parameters under etcd's names and one table per actor. `sections` and
    `tree` declare every setting with its default, unit, reason and limits; `rules` reads and checks
    them generically; `cross_checks` and `standby_checks` look at what no setting can tell alone; `loading` puts it
    together. All problems are reported at once, each with its key, its value, the limit and how to
    fix it. An unknown key is an error, with the key that was probably meant.

Files
    urls, native_urls    reading URLs, and dividing them among gateways
    membership_id        ids of members and cluster, computed as etcd does
    auth_token           which kind of tokens, and their keys
    auto_compaction      what a retention means in each mode
    cipher_suites        Go's names of cipher suites, and OpenSSL's
    warnings             settings that work and are probably a mistake

Worked example
    >>> config = parse_config('name = "a"\nelection-timeout = 2000\n[raft]\nnice = 0\n')
    >>> config.election_ticks(), config.raft.nice, config.initial_cluster
    (100, 0, 'a=tcp://127.0.0.1:2380')
    >>> parse_config("heartbeat-intervall = 100")
    Traceback (most recent call last):
        ...
    zetcd.errors.ConfigError: zetcd: configuration is not usable: 1 problem
      - heartbeat-intervall = 100: unknown key; did you mean "heartbeat-interval"?

Not implemented
    etcd's discovery parameters are unknown keys.
"""

from zetcd.config.loading import config_from_table, load_config, parse_config
from zetcd.config.membership_id import member_id_of
from zetcd.config.rules import format_duration
from zetcd.config.sections import (
    BackupConfig,
    SnapshotConfig,
    SupervisorConfig,
    TransportSecurity,
    WalConfig,
)
from zetcd.config.tree import Config
from zetcd.errors import ConfigError

__all__ = [
    "BackupConfig",
    "Config",
    "ConfigError",
    "SnapshotConfig",
    "SupervisorConfig",
    "TransportSecurity",
    "WalConfig",
    "config_from_table",
    "format_duration",
    "load_config",
    "member_id_of",
    "parse_config",
]
