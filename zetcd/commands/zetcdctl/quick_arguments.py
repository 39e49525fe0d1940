"""Recognizes the commands that `quick_path` can run.

It must choose the same endpoints, protocol and certificates as `cli.Cli`. It gives up wherever that class would probe
a port, normalize an address or report an error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
lazy from typing import Final

from zetcd.commands.flag_parser import DURATION, INTEGER, SWITCH, Flag, first_word, parse
from zetcd.commands.zetcdctl.global_flags import COMMAND_SECONDS, GLOBAL_FLAGS, from_variables
from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl, member_profile
lazy from zetcd.commands.zetcdctl.key_text import key_range

_TLS: Final = ("cacert", "cert", "key")
_TIMEOUTS: Final = ("dial-timeout", "command-timeout")
_TABLE: Final = {
    f"--{x.name}": x for x in GLOBAL_FLAGS if x.name in ("endpoints", *_TLS, *_TIMEOUTS)
}
#: The commands, each with those of its own flags that are supported.
_COMMANDS: Final = {
    "endpoint": (),
    "get": (Flag("print-value-only", SWITCH),),
    "put": (Flag("lease", INTEGER),),
    "del": (Flag("prefix", SWITCH), Flag("from-key", SWITCH)),
}
_ENDPOINT: Final = r"(?:(tcp|https?)://)?([a-z0-9][a-z0-9.-]*|\[::1\]):([1-9][0-9]{0,4})"


class QuickCommand:
    """A command in its everyday form. The constructor raises ValueError or `CtlError` for any other."""

    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        at = first_word(arguments, _TABLE)
        self.name = name = "".join(arguments[at : at + 1])
        if name not in _COMMANDS or "--" in arguments[:at]:
            raise ValueError("not a simple command")
        line = parse(arguments, _TABLE | {f"--{x.name}": x for x in _COMMANDS[name]})
        own = {x.name: line.values.pop(x.name) for x in _COMMANDS[name] if x.name in line.values}
        flags = from_variables(environment, line.values) | {
            x: str(y) for x, y in line.values.items()
        }
        first, *words = line.arguments
        # Even a number that is replaced can be an error.
        is_repeated = any(flag.kind in (DURATION, INTEGER) for flag, _ in line.replaced)
        if first != name or is_repeated or any(f"--{each}" not in _TABLE for each in flags):
            raise ValueError("not a simple command")
        self.is_write = name in ("put", "del")
        self._read_request([each.encode("utf-8", "surrogateescape") for each in words], own)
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
            if name != "get" or not is_plain or needs_lookup(self.addresses[0][0]):
                raise ValueError("not a simple native command")
        # A timeout of whole seconds outlasts the fast path. Only a write that is handed over can reach it.
        if not all(re.fullmatch("[1-9][0-9]{0,3}s", flags[x]) for x in _TIMEOUTS if x in flags):
            raise ValueError("not a simple timeout")
        self.timeout_seconds = float(flags.get("command-timeout", "")[:-1] or COMMAND_SECONDS)

    def _read_request(self, words: list[bytes], own: dict[str, str | bool]) -> None:
        self.is_value_only = bool(own.get("print-value-only"))
        lease = str(own.get("lease", "0"))
        if "lease" in own and not re.fullmatch("[0-7]?[0-9a-f]{1,15}", lease):
            raise ValueError("not a lease id as `lease grant` prints it")
        self.lease = int(lease, 16)
        self.value = self.range_end = b""
        if self.name == "put":
            self.key, self.value = words
        elif self.name == "del":
            is_prefix, is_from_key = bool(own.get("prefix")), bool(own.get("from-key"))
            self.key, self.range_end = key_range(
                words, "", is_prefix=is_prefix, is_from_key=is_from_key
            )
        else:
            (self.key,) = words
        if not self.key or (self.name == "endpoint" and self.key != b"health"):
            raise ValueError("not a simple command")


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
