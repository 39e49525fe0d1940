"""Removes the addresses and settings from a verdict, for callers who have shown neither a token nor a certificate.

Findings quote errors from other programs, so addresses are recognized by their form, whichever rule wrote them. Names
and states stay, because nobody can log in without a quorum.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Final

from msgspec.structs import replace

from zetcd.common.name_lookup import is_address
from zetcd.health.verdict import Finding, Step, Verdict, codes
from zetcd.health.verdict.settings import DIFFERENT

HIDDEN: Final = "HIDDEN"
#: ``zetcdctl status`` of any release recognizes these steps by their words, and then asks again as its user.
_ASK: Final = Step("To see the hidden addresses, run this on a member's machine:", "zetcd status")
_ASK_SETTINGS: Final = Step(
    "To see the settings, add --user, or run this on a member's machine:", "zetcd status"
)
_URL: Final = re.compile(r"""\b[a-z][a-z0-9+]{1,15}://[^\s,'"()]*[^\s,'"().:;]""")
#: A run of the characters that a host and its port can have, without the punctuation that may end it.
_WORD: Final = re.compile(r"[\w\[:][\w.:%\[\]-]*[\w\]]|\w")
_WITH_PORT: Final = re.compile(r"([A-Za-z][\w.-]*|[\d.]{7,}|\[.+\]):\d{1,5}")
_DOMAIN: Final = re.compile(r"([\w-]+\.)+[A-Za-z][\w-]+")


def without_addresses(verdict: Verdict) -> Verdict:
    """Return a verdict that has no URL, IP address, domain or host with a port, except for the members' names."""
    names = frozenset(each.name for each in verdict.members)
    return replace(
        verdict,
        summary=_text(verdict.summary, names),
        members=tuple(replace(each, peer_urls=(), configured_urls=()) for each in verdict.members),
        findings=tuple(_finding(each, names) for each in verdict.findings),
    )


def has_hidden_text(verdict: Verdict) -> bool:
    """Return whether `without_addresses` has changed a finding."""
    return any(_ASK in each.steps or _ASK_SETTINGS in each.steps for each in verdict.findings)


def _finding(finding: Finding, names: frozenset[str]) -> Finding:
    # Steps quote no errors, but they name files and settings, which look like domains.
    hide = partial(_text, names=names, has_domains=False)
    steps = tuple(Step(hide(each.text), hide(each.command)) for each in finding.steps)
    if finding.code == codes.SETTINGS_DIFFER:
        return replace(finding, text=f"{DIFFERENT}: {HIDDEN}.", steps=(*steps, _ASK_SETTINGS))
    shown = replace(finding, text=_text(finding.text, names), steps=steps)
    return finding if shown == finding else replace(shown, steps=(*steps, _ASK))


def _text(text: str, names: frozenset[str], *, has_domains: bool = True) -> str:
    def shown(found: re.Match[str]) -> str:
        word = found[0]
        is_hidden = (
            is_address(word.strip("[]"))
            or _WITH_PORT.fullmatch(word)
            or (has_domains and _DOMAIN.fullmatch(word))
        )
        return HIDDEN if is_hidden and word not in names else word

    return _WORD.sub(shown, _URL.sub(HIDDEN, text))
