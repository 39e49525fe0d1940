"""Recognizes the commands that `quick_get` can run.

It must choose the same endpoints, protocol and certificates as `cli.Cli`. It gives up wherever that class would probe
a port, normalize an address or report an error.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
lazy from typing import Final

from zetcd.commands.flag_parser import DURATION, SWITCH, Flag, first_word, parse
from zetcd.commands.zetcdctl.global_flags import GLOBAL_FLAGS, from_variables
from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl, member_profile

_TLS: Final = ("cacert", "cert", "key")
_TIMEOUTS: Final = ("dial-timeout", "command-timeout")
_TABLE: Final = {
    f"--{x.name}": x for x in GLOBAL_FLAGS if x.name in ("endpoints", *_TLS, *_TIMEOUTS)
}
_GET_TABLE: Final = _TABLE | {"--print-value-only": Flag("values", SWITCH)}
_ENDPOINT: Final = r"(?:(tcp|https?)://)?([a-z0-9][a-z0-9.-]*|\[::1\]):([1-9][0-9]{0,4})"


class QuickCommand:
    """A ``get KEY`` or ``endpoint health`` command. The constructor raises ValueError for any other command."""

    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        at = first_word(arguments, _TABLE)
        is_get = "--" not in arguments[:at] and "get" in arguments[at : at + 1]
        line = parse(arguments, _GET_TABLE if is_get else _TABLE)
        name, key = line.arguments
        self.is_health = (name, key) == ("endpoint", "health")
        self.is_value_only = bool(line.values.pop("values", False))
        flags = from_variables(environment, line.values) | {
            x: str(y) for x, y in line.values.items()
        }
        is_simple = self.is_health or (is_get and name == "get" and key)
        # Even a timeout that is replaced can be an error.
        is_repeated = any(flag.kind == DURATION for flag, _ in line.replaced)
        if not is_simple or is_repeated or any(f"--{each}" not in _TABLE for each in flags):
            raise ValueError("not a simple command")
        self.key = os.fsencode(key)
        profile = member_profile()
        if profile and flags.keys().isdisjoint(_TLS):
            flags = _with_profile(flags, profile)
        #: The paths of the CA bundle, the certificate and the key. Each may be empty.
        self.files = [flags.get(each, "") for each in _TLS]
        #: ``names`` maps the name of each endpoint in the output to its address.
        self.scheme, self.names = _endpoints(flags, has_tls=any(self.files))
        self.addresses = list(self.names.values())
        if self.scheme == "http":
            self.files = ["" for _ in _TLS]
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


def _with_profile(flags: dict[str, str], profile: dict[str, str]) -> dict[str, str]:
    """Add the profile's defaults, which apply only to TLS endpoints."""
    endpoints = flags.get("endpoints", profile["endpoints"])
    if "endpoints" in flags and endpoints.startswith("http://"):
        return flags
    is_local = profile["members"].partition(",")[0] in ("", endpoints)
    if not endpoints.startswith("https://") or not (is_local or "endpoints" in flags):
        raise ValueError("the regular client would probe an endpoint")
    return profile | flags


def _endpoints(flags: dict[str, str], *, has_tls: bool) -> tuple[str, dict[str, tuple[str, int]]]:
    """Return the scheme that all endpoints share, and their addresses by the names that the output uses."""
    default = "127.0.0.1:2379" if is_named_etcdctl() else "tcp://127.0.0.1:2382"
    schemes, addresses = set(), {}
    for each in flags.get("endpoints", default).split(","):
        match = re.fullmatch(_ENDPOINT, each)
        if match is None or int(match[3]) >= 2**16 or (is_named_etcdctl() and each in addresses):
            raise ValueError("not a simple endpoint")
        is_etcd = is_named_etcdctl() and match[3].endswith("2379")
        scheme = match[1] or ("https" if has_tls else "http" if is_etcd else "tcp")
        schemes.add(scheme)
        name = each if is_named_etcdctl() else f"{scheme}://{match[2]}:{match[3]}"
        addresses[name] = match[2], int(match[3])
    (scheme,) = schemes
    return scheme, addresses
