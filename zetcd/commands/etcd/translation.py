"""Translates etcd settings into a zetcd configuration. This module performs no I/O."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from zetcd.commands.etcd.checks import LOG_LEVELS, initial_cluster_of, urls_of
from zetcd.commands.etcd.flags import (
    DEPRECATED,
    EXPERIMENTAL_GATES,
    EXPERIMENTAL_PREFIX,
    FLAGS,
    LEGACY_FLAGS,
    OWN_SETTINGS,
    Flag,
    FlagType,
    Treatment,
)
from zetcd.commands.etcd.settings import ALLOWED_CN, LauncherError, Settings
from zetcd.commands.etcd.values import Value, default_of, parse_bool
from zetcd.config import format_duration
from zetcd.config.loading import parse_toml
from zetcd.config.shared import is_shared
from zetcd.config.tree import rule_of

#: Flags for which 0 or a negative value selects the default.
_ZERO_IS_DEFAULT: Final = (
    "auth-token-ttl",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
    "max-concurrent-streams",
    "snapshot-count",
    "watch-progress-notify-interval",
)
#: Flags for which etcd accepts 0, even though that value would make the member unusable.
_ZERO_IS_INVALID: Final = ("max-request-bytes", "max-txn-ops", "self-signed-cert-validity")
#: Flags for which an empty string is a meaningful value rather than a request for the default.
_EMPTY_IS_EXPLICIT: Final = ("auth-token",)
#: Flags that etcd uses only to bootstrap a cluster.
_DISCOVERY: Final = (
    "discovery",
    "discovery-endpoints",
    "discovery-proxy",
    "discovery-srv",
    "discovery-srv-name",
    "discovery-token",
)
#: Maps etcd's special log outputs to their zetcd equivalents. Journal output goes to standard error, which systemd
#: captures.
_OUTPUTS: Final = {"default": "stderr", "systemd/journal": "stderr"}
#: Flags that are translated even when they are not set, because etcd and zetcd have different defaults.
_ALWAYS: Final = (
    "listen-peer-urls",
    "listen-client-urls",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
)

Table = dict[str, object]
#: For each feature gate, the reason why zetcd ignores it, or an empty string if zetcd behaves like etcd.
GATES: Final = {
    "AllAlpha": "enable each gate individually",
    "AllBeta": "enable each gate individually",
    "CompactHashCheck": "",  # members always compare history hashes
    "FastLeaseKeepAlive": "",  # renewals never wait for the apply actor
    "InitialCorruptCheck": "members compare their histories while serving requests, not at startup",
    "LeaseCheckpoint": "",  # always on
    "LeaseCheckpointPersist": "",  # always on
    "PriorityRequest": "zetcd does not prioritize requests",
    "SetMemberLocalAddr": "the operating system chooses the source address for outgoing connections",
    "StopGRPCServiceOnDefrag": "members keep serving requests during defragmentation",
    "TxnModeWriteWithSharedBuffer": "",  # specific to bbolt and not visible to clients
}


@dataclass(frozen=True, slots=True)
class Translation:
    """A settings table for `zetcd.config.config_from_table`, along with any warnings to log."""

    table: Table
    warnings: tuple[str, ...]


def translate(settings: Settings, *, has_data: bool = False) -> Translation:
    """Translate etcd settings into a zetcd configuration.

    If ``has_data`` is true, discovery flags are ignored because the member already knows its peers.

    Raises:
        LauncherError: a setting is unsupported and cannot be safely ignored.
    """
    values = settings.values()
    needless = [name for name in _DISCOVERY if has_data and values.get(name)]
    _refuse({name: value for name, value in values.items() if name not in needless})
    name = str(settings.value("name"))
    changed = [
        f"--{each} is ignored: this member is already initialized and knows its peers"
        for each in needless
    ]
    table: Table = {
        "data-dir": f"{name}.etcd",
        **{each: list(urls_of(settings, each)) for each in _ALWAYS},
        "gateway": {"native-processes": 0},
        "console": "off",
    }
    for flag_name, value in values.items():
        flag = FLAGS.get(flag_name)
        is_meant = value not in ("", ()) or flag_name in _EMPTY_IS_EXPLICIT
        if flag is not None and flag.key and is_meant:
            _put(table, flag, _nearest_supported(flag, value, changed))
    table["initial-cluster"] = initial_cluster_of(settings)
    table["logger"] = "zap"
    if ALLOWED_CN in settings.given:
        _at(table, "client-transport-security.allowed-cn", settings.given[ALLOWED_CN])
    own = settings.value(OWN_SETTINGS)
    for assignment in own if isinstance(own, tuple) else ():
        _assign(table, assignment)
    gates = read_gates(str(settings.value("feature-gates")), settings.gate_flags())
    warnings = (
        *settings.warnings,
        *_ignored_warnings(settings, values),
        *changed,
        *gate_warnings(gates),
    )
    return Translation(table, warnings)


def _assign(table: Table, assignment: str) -> None:
    """Apply a ``section.key=value`` assignment to the table. A limit for which etcd has no flag needs no section.

    The value is parsed as TOML if possible and treated as a string otherwise. Validation happens later.
    """
    key, equals, text = (part.strip() for part in assignment.partition("="))
    section, _, inner = key.partition(".")
    is_in_section = inner and isinstance(table.get(section, {}), dict)
    is_own_limit = is_shared(key) and all(each.key != key for each in FLAGS.values())
    if not (equals and (is_in_section or is_own_limit)):
        raise LauncherError(
            f"--{OWN_SETTINGS}: expected section.key=value (for example, gateway.streams-max=5000), got "
            f"{assignment!r}"
        )
    try:
        value = parse_toml(f"value = {text}")["value"]
    except ValueError:
        value = text
    _at(table, key, value if isinstance(value, (int, float, str)) else text)


def _refuse(values: dict[str, Value]) -> None:
    refused = [
        f"--{name}: {FLAGS[name].note}"
        for name, value in values.items()
        if name in FLAGS
        and FLAGS[name].treatment is Treatment.REFUSED
        and value != default_of(FLAGS[name])
    ]
    if refused:
        raise LauncherError("not implemented by zetcd: " + "; ".join(refused))


def _ignored_warnings(settings: Settings, values: dict[str, Value]) -> list[str]:
    warnings = [
        DEPRECATED.get(name, f"--{name} is ignored: {FLAGS[name].note}")
        for name, value in values.items()
        if name in FLAGS
        and FLAGS[name].treatment is Treatment.IGNORED
        and (value != default_of(FLAGS[name]) or name in DEPRECATED)
    ]
    for name in settings.given:
        if name in LEGACY_FLAGS:
            warnings.append(f"flag is no longer supported and is ignored: --{name}")
        elif name.startswith(EXPERIMENTAL_PREFIX):
            plain = name.removeprefix(EXPERIMENTAL_PREFIX)
            gate = EXPERIMENTAL_GATES.get(plain)
            instead = f"--feature-gates={gate}=true" if gate else f"--{plain}"
            warnings.append(
                f"--{name} is deprecated in 3.6 and will be decommissioned in 3.7. Use '{instead}' instead."
            )
    return warnings


def _nearest_supported(flag: Flag, value: Value, warnings: list[str]) -> Value:
    """Return the value if zetcd supports it. Otherwise, add a warning and return the closest supported value."""
    if flag.name == "metrics" and value not in ("basic", "extensive"):
        warnings.append(f"--metrics={value} is not recognized; using basic instead")
        return "basic"
    if isinstance(value, (str, bool, tuple)):
        return value
    if value <= 0 and flag.name in _ZERO_IS_DEFAULT:
        return 0
    rule = rule_of(flag.key)
    if not value and flag.name in _ZERO_IS_INVALID:
        warnings.append(
            f"--{flag.name}=0 would cause all requests to be rejected; using {flag.default} instead"
        )
        return default_of(flag)
    nearest = rule.nearest(value)
    if nearest != value and flag.name == "bcrypt-cost":
        warnings.append(f"--bcrypt-cost={value} is out of range; using {flag.default} instead")
        return default_of(flag)
    if nearest != value:
        show = format_duration if flag.kind is FlagType.DURATION else _format_integer
        warnings.append(
            f"--{flag.name}={show(value)} is out of range (expected {rule.limit()}); using {show(nearest)} instead"
        )
    return type(value)(nearest)


def _format_integer(number: float) -> str:
    return str(int(number))


def _put(table: Table, flag: Flag, value: Value) -> None:
    if flag.name in _ZERO_IS_DEFAULT and not value:
        return
    if flag.kind is FlagType.DURATION:
        assert isinstance(value, float)
        _at(table, flag.key, format_duration(value))
    elif flag.name == "log-outputs":
        assert isinstance(value, tuple)
        outputs = [_OUTPUTS.get(each, each) for each in value]
        _at(table, flag.key, list(dict.fromkeys(outputs)))
    elif flag.name == "log-level":
        _at(table, flag.key, LOG_LEVELS[str(value).lower()])
    else:
        _at(table, flag.key, list(value) if isinstance(value, tuple) else value)


def _at(table: Table, key: str, value: object) -> None:
    section, dot, inner = key.partition(".")
    if not dot:
        table[section] = value
        return
    into = table.setdefault(section, {})
    assert isinstance(into, dict)
    into[inner] = list(value) if isinstance(value, tuple) else value


# --- --feature-gates and the deprecated flags that it replaces ------------------------------------


def read_gates(text: str, flags: Mapping[str, bool]) -> dict[str, bool]:
    """Return the feature gates that were set explicitly.

    Args:
        text: the value of ``--feature-gates``, in the form ``A=true,B=false``.
        flags: gates that were set through deprecated flags.

    Raises:
        LauncherError: a gate is unknown, or is set by both ``--feature-gates`` and a deprecated flag.
    """
    gates: dict[str, bool] = {}
    for part in filter(None, (each.strip() for each in text.split(","))):
        name, equals, value = part.partition("=")
        name, value = name.strip(), value.strip()
        if not equals:
            raise LauncherError(f"missing bool value for {name}")
        if name not in GATES:
            raise LauncherError(f"unrecognized feature gate: {name}")
        try:
            gates[name] = parse_bool(value)
        except ValueError as error:
            raise LauncherError(f"invalid value of {name}={value}, err: {error}") from error
    _check_conflicts(gates, flags)
    gates.update(flags)
    if gates.get("LeaseCheckpointPersist") and not gates.get("LeaseCheckpoint"):
        raise LauncherError(
            "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"
        )
    return gates


def _check_conflicts(gates: Mapping[str, bool], flags: Mapping[str, bool]) -> None:
    names = {gate: EXPERIMENTAL_PREFIX + name for name, gate in EXPERIMENTAL_GATES.items()}
    for gate, value in flags.items():
        if gate in gates:
            raise LauncherError(
                f"cannot specify both flags: --{names[gate]}={str(value).lower()} and "
                f"--feature-gates={gate}={str(gates[gate]).lower()} at the same time, "
                f"please just use --feature-gates={gate}={str(gates[gate]).lower()}"
            )


def gate_warnings(gates: Mapping[str, bool]) -> tuple[str, ...]:
    """Return a warning for each enabled feature gate that has no effect in zetcd."""
    return tuple(
        f"feature gate {name} is ignored: {GATES[name]}"
        for name, is_on in gates.items()
        if is_on and GATES[name]
    )
