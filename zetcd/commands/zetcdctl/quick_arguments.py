"""Recognizes the commands that `quick_get` can run.

It must choose the same endpoints, protocol and certificates as `cli.Cli`. It gives up wherever that class would probe
a port, normalize an address or report an error.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence

from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl, member_profile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Final

_TLS: Final = ("cacert", "cert", "key")
_TIMEOUTS: Final = ("dial-timeout", "command-timeout")
_VARIABLES: Final = {
    "ETCDCTL_" + each.upper().replace("-", "_"): each for each in ("endpoints", *_TLS, *_TIMEOUTS)
}
_ENDPOINT: Final = r"(?:(tcp|https?)://)?([a-z0-9][a-z0-9.-]*|\[::1\]):([1-9][0-9]{0,4})"


class QuickCommand:
    """A ``get KEY`` or ``endpoint health`` command. The constructor raises ValueError for any other command."""

    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        words, flags = _split(arguments, environment)
        self.is_health = words == ["endpoint", "health"]
        self.is_value_only = "--print-value-only" in words[1:]
        name, key = (each for each in words if each != "--print-value-only")
        if not (self.is_health or (words[0] == name == "get" and key and key[0] != "-")):
            raise ValueError("not a simple command")
        self.key = os.fsencode(key)
        profile = member_profile()
        if profile and flags.keys().isdisjoint(_TLS):
            flags = _with_profile(flags, profile)
        #: The paths of the CA bundle, the certificate and the key. Each may be empty.
        self.files = [flags.get(each, "") for each in _TLS]
        self.scheme, self.addresses = _endpoints(flags, has_tls=any(self.files))
        if self.scheme == "tcp":
            is_plain = flags.keys() <= {"endpoints"} and not (profile or is_named_etcdctl())
            if self.is_health or not is_plain or needs_lookup(self.addresses[0][0]):
                raise ValueError("not a simple native command")
        # A timeout of whole seconds outlasts the fast path, so it has no effect on it.
        if not all(re.fullmatch("[1-9][0-9]{0,3}s", flags[x]) for x in _TIMEOUTS if x in flags):
            raise ValueError("not a simple timeout")


def needs_lookup(host: str) -> bool:
    """Return whether connecting to ``host`` may need a DNS lookup, which can block indefinitely."""
    return not re.fullmatch(r"localhost|\d+\.\d+\.\d+\.\d+", host)


def _split(
    arguments: Sequence[str], environment: Mapping[str, str]
) -> tuple[list[str], dict[str, str]]:
    """Return the command's own words, and the global flags from the variables and the arguments."""
    if {x for x in environment if x.startswith("ETCDCTL_")} - {"ETCDCTL_API", *_VARIABLES}:
        raise ValueError("unsupported variable")
    given = [(flag, environment[name]) for name, flag in _VARIABLES.items() if name in environment]
    words: list[str] = []
    rest = iter(arguments)
    for each in rest:
        name, has_value, value = each.partition("=")
        if name.startswith("--") and name[2:] in _VARIABLES.values():
            given.append((name[2:], value if has_value else next(rest, "")))
        else:
            words.append(each)
    # Even a value that is overridden can be an error.
    if any(value[:1] in ("", "-") for _, value in given):
        raise ValueError("a flag has no value")
    if any(sum(flag == each for flag, _ in given) > 1 for each in _TIMEOUTS):
        raise ValueError("a timeout is repeated")
    return words, dict(given)


def _with_profile(flags: dict[str, str], profile: dict[str, str]) -> dict[str, str]:
    """Add the profile's defaults, which apply only to TLS endpoints."""
    endpoints = flags.get("endpoints", profile["endpoints"])
    if "endpoints" in flags and endpoints.startswith("http://"):
        return flags
    is_local = profile["members"].partition(",")[0] in ("", endpoints)
    if not endpoints.startswith("https://") or not (is_local or "endpoints" in flags):
        raise ValueError("the regular client would probe an endpoint")
    return profile | flags


def _endpoints(flags: dict[str, str], *, has_tls: bool) -> tuple[str, list[tuple[str, int]]]:
    """Return the scheme that all endpoints share, and their distinct addresses."""
    default = "127.0.0.1:2379" if is_named_etcdctl() else "tcp://127.0.0.1:2382"
    schemes, addresses = set(), []
    for each in flags.get("endpoints", default).split(","):
        match = re.fullmatch(_ENDPOINT, each)
        if match is None or int(match[3]) >= 2**16:
            raise ValueError("not a simple endpoint")
        is_etcd = is_named_etcdctl() and match[3].endswith("2379")
        schemes.add(match[1] or ("https" if has_tls else "http" if is_etcd else "tcp"))
        addresses.append((match[2], int(match[3])))
    (scheme,) = schemes
    return scheme, list(dict.fromkeys(addresses))
