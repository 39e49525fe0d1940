"""Lists a member's changed settings, which ``zetcd join`` copies to a new member and the verdict compares."""

from __future__ import annotations

from dataclasses import fields
from typing import Final

from zetcd.config.auth_token import parse_auth_token
from zetcd.config.auto_compaction import REVISION, parse_retention
from zetcd.config.rules import format_duration, key_of, section_table, value_text
from zetcd.config.tree import SECTIONS, Config

_SHARED: Final = frozenset(
    key_of(f"{section}.{each.name}" if section else each.name)
    for section, kind in {"": Config, **SECTIONS}.items()
    for each in fields(kind)
    if "rule" in each.metadata and each.metadata["rule"].shared
)
#: The top-level settings that matter only for a member's first start.
BOOTSTRAP_SETTINGS: Final = (
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "join",
)
#: ``init`` changes these settings, so a return to the default must be passed on as well.
_ALWAYS: Final = ("auto-compaction-retention", "auto-disarm-nospace")


def is_shared(name: str) -> bool:
    """Return whether a new member should take this setting, such as ``gateway.sessions-max``, from the others."""
    return name in _SHARED


def changed_settings(config: Config) -> dict[str, str]:
    """Map each setting that differs from its default to its value in TOML, or to "" if it is not shared."""
    values = _values(config, is_whole=False)
    always = {each: value_text(getattr(config, each.replace("-", "_"))) for each in _ALWAYS}
    changed = {name: value_text(value) if is_shared(name) else "" for name, value in values.items()}
    # ``join`` writes its own ``auth-token``, so it needs the options to notice a difference. The paths stay private.
    token = ",".join(each for each in config.auth_token.split(",") if "-key=" not in each)
    return always | changed | {"auth-token": value_text(token)}


def cluster_settings(config: Config) -> list[tuple[str, str, str]]:
    """Return the name, value and default of each changed setting on which the members should agree."""
    defaults = _meanings(Config())
    return [
        (name, value, defaults[name])
        for name, value in _meanings(config).items()
        if value != defaults[name]
    ]


def _meanings(config: Config) -> dict[str, str]:
    """Return the cluster-wide settings in TOML, with one spelling for values that mean the same."""
    values = {
        name: each for name, each in _values(config, is_whole=True).items() if is_shared(name)
    }
    kept = parse_retention(config.auto_compaction_mode, config.auto_compaction_retention)
    is_number = not kept or config.auto_compaction_mode == REVISION
    values |= {
        "auth-token": _token_options(config.auth_token),
        "auto-compaction-retention": f"{kept:.0f}" if is_number else format_duration(kept),
        "encryption-required": config.encryption_required,
        "quota-backend-bytes": config.quota_bytes() or -1,
    }
    return {name: value_text(_with_unit(name, each)) for name, each in values.items()}


def _with_unit(name: str, value: object) -> object:
    """Write a size with the largest unit that keeps it exact."""
    if "bytes" in name and isinstance(value, int) and value > 0:
        for unit, size in (("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10)):
            if value % size == 0:
                return f"{value // size}{unit}"
    return value


def _token_options(text: str) -> str:
    """Return ``auth-token`` without its paths, and without unknown options, which could be mistyped secrets."""
    if (options := parse_auth_token(text)) is None:
        return text.partition(",")[0]
    known = {
        "sign-method": options.sign_method,
        "ttl": format_duration(options.ttl_seconds),
        "aud": options.audience,
        "iss": options.issuer,
    }
    return ",".join(["jwt", *(f"{name}={value}" for name, value in known.items() if value)])


def _values(config: Config, *, is_whole: bool) -> dict[str, object]:
    sections = {"": config} | {f"{key_of(each)}.": getattr(config, each) for each in SECTIONS}
    return {
        prefix + key: value
        for prefix, section in sections.items()
        for key, value in section_table(section, is_whole=is_whole).items()
    }
