r"""Loads and validates a node's configuration.

The configuration is read once, validated as a whole and then frozen. Each component receives the sections that it
needs.

How it works
    The configuration is a TOML file that contains etcd's parameters, under the same names as in etcd, plus one table
    per actor. `sections` and `tree` declare each setting along with its default, unit, rationale and limits. `rules`
    provides generic parsing and validation, `cross_checks` and `standby_checks` validate combinations of settings, and
    `loading` runs these steps. All problems are reported together, each with the key, the value, the limit that was
    violated and a suggested fix. Unknown keys are errors, and the error message suggests the closest matching key.

Worked example
    >>> config = parse_config('name = "a"\nelection-timeout = 2000\n[raft]\nnice = 0\n')
    >>> config.election_ticks(), config.raft.nice, config.initial_cluster
    (100, 0, 'a=tcp://127.0.0.1:2380')
    >>> parse_config("heartbeat-intervall = 100")
    Traceback (most recent call last):
        ...
    zetcd.errors.ConfigError: zetcd: configuration is not usable: 1 problem
      - heartbeat-intervall = 100: unknown key; did you mean "heartbeat-interval"?

Limits
    etcd's discovery parameters are not supported, and are reported as unknown keys.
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
