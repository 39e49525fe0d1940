"""Lists a member's changed settings, so that ``zetcd join`` can give a new member the same quota and limits."""

from __future__ import annotations

from dataclasses import fields
from typing import Final

from zetcd.config.rules import key_of, section_table, value_text
from zetcd.config.tree import SECTIONS, Config

_SHARED: Final = frozenset(
    key_of(f"{section}.{each.name}" if section else each.name)
    for section, kind in {"": Config, **SECTIONS}.items()
    for each in fields(kind)
    if "rule" in each.metadata and each.metadata["rule"].shared
)
#: ``init`` changes these settings, so a return to the default must be passed on as well.
_ALWAYS: Final = ("auto-compaction-retention", "auto-disarm-nospace")


def is_shared(name: str) -> bool:
    """Return whether a new member should take this setting, such as ``gateway.sessions-max``, from the others."""
    return name in _SHARED


def changed_settings(config: Config) -> dict[str, str]:
    """Map each setting that differs from its default to its value in TOML, or to "" if it is not shared."""
    sections = {"": config} | {f"{key_of(each)}.": getattr(config, each) for each in SECTIONS}
    values = {
        prefix + key: value
        for prefix, section in sections.items()
        for key, value in section_table(section, is_whole=False).items()
    }
    always = {each: value_text(getattr(config, each.replace("-", "_"))) for each in _ALWAYS}
    changed = {name: value_text(value) if is_shared(name) else "" for name, value in values.items()}
    # ``join`` writes its own ``auth-token``, so it needs the options to notice a difference. The paths stay private.
    token = ",".join(each for each in config.auth_token.split(",") if "-key=" not in each)
    return always | changed | {"auth-token": value_text(token)}
