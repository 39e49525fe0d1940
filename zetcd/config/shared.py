"""Lists a member's changed settings, so that ``zetcd join`` can give a new member the same quota and limits."""

from __future__ import annotations

import re
from typing import Final

from zetcd.config.rules import key_of, toml_of, write_section
from zetcd.config.tree import SECTIONS, Config

#: The settings that should be equal on all members. None of them contains a path, an address or a secret.
_SHARED: Final = re.compile(
    r"quota-backend-bytes|max-.*|auto-.*|compaction-.*|snapshot-.*|heartbeat-interval|election-timeout|pre-vote"
    r"|grpc-keepalive-.*|watch-progress-.*|corrupt-check-time|strict-reconfig-check|console|enable-grpc-gateway"
    r"|cipher-suites|tls-m..-version|auth-token-ttl|bcrypt-cost|password-length-min"
    r"|(raft|gateway|watch|snapshot|backup)\..*-(max|min)"
)
#: ``init`` changes these settings, so a return to the default must be passed on as well.
_ALWAYS: Final = ("auto-compaction-retention", "auto-disarm-nospace")


def is_shared(name: str) -> bool:
    """Return whether a new member should take this setting, such as ``gateway.sessions-max``, from the others."""
    return _SHARED.fullmatch(name) is not None


def changed_settings(config: Config) -> dict[str, str]:
    """Map each setting that differs from its default to its value in TOML, or to "" if it is not shared."""
    sections = {"": config} | {f"{key_of(each)}.": getattr(config, each) for each in SECTIONS}
    lines = (
        (prefix + line).partition(" = ")
        for prefix, section in sections.items()
        for line in write_section(section, is_whole=False)
    )
    always = {each: toml_of(getattr(config, each.replace("-", "_"))) for each in _ALWAYS}
    return always | {name: value if is_shared(name) else "" for name, _, value in lines}
