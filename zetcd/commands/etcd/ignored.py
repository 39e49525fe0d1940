"""Refuses a start if a setting that etcd ignores would have kept clients out, or found the member's data.

etcd ignores unknown keys, unknown variables, and every flag and variable beside a configuration file. Real
installations are full of such leftovers, so all others are at most a warning.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path
from typing import Final

from zetcd.commands.etcd.command_line import PREFIX, unrecognized, variable_of
from zetcd.commands.etcd.flags import ACCEPTED
from zetcd.commands.etcd.settings import Ignored, Settings
from zetcd.config import Config
from zetcd.config.loading import contains_log, has_member
from zetcd.config.rules import format_value
from zetcd.config.urls import is_secure
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.errors import ConfigError, Problem
from zetcd.runtime.files.etcd_files import IMPORTED, from_store, has_etcd_data
lazy from zetcd.offline.etcd_source import missing_writes

_DATA_DIR: Final = "data-dir"
_AUTH: Final = "client-cert-auth"
_AUTHORITY: Final = "trusted-ca-file"
#: The flags for which a misspelled name may stand. Only the first three matter, and the rest keep their own typos.
_SPELLINGS: Final = {
    name.replace("-", ""): name
    for name in (_DATA_DIR, _AUTH, _AUTHORITY, "cert-file", "client-cert-file", "client-crl-file")
}
#: Other names for ``trusted-ca-file`` in a file, such as that of etcd 3.3. As variables, they are meant for clients.
_AUTHORITY_KEYS: Final = dict.fromkeys(("ca", "cafile", "cacert", "cacertfile"), _AUTHORITY)
_SIMILARITY_MIN: Final = 0.8
_TRUE: Final = ("1", "t", "true", "y", "yes", "on")


def _flag_meant(name: str, spellings: Mapping[str, str], *, is_peer: bool) -> str:
    """Return the flag that an unknown name resembles, or an empty string."""
    letters = re.sub(r"[^a-z]|peer", "", name.lower())
    for found in get_close_matches(letters, spellings, 1, _SIMILARITY_MIN):
        return f"peer-{spellings[found]}" if is_peer else spellings[found]
    return ""


def _as_key(flag: str, value: object, file: str) -> str:
    """Say how to write a setting in the configuration file."""
    name = flag.removeprefix("peer-")
    line = f"{name}: {'true' if name == _AUTH else value}"
    side = "client" if name == flag else "peer"
    section = "" if name == _DATA_DIR else f" under {side}-transport-security"
    return f'write "{line}"{section} in {file}'


def unknown_key(key: str, value: object, file: str) -> Iterator[Ignored]:
    """Yield what an unknown key was probably meant to set. The dotted ``key`` may also be a misspelled section."""
    inner = value.items() if isinstance(value, dict) else ()
    for path, each in ((key, value), *((f"{key}.{name}", each) for name, each in inner)):
        spellings, is_peer = _SPELLINGS | _AUTHORITY_KEYS, "peer" in path.lower()
        flag = _flag_meant(path.rpartition(".")[2], spellings, is_peer=is_peer)
        if flag and isinstance(each, str | int):
            yield Ignored(path, flag, each, "is an unknown key", _as_key(flag, each, file))


def unknown_variables(environment: Mapping[str, str]) -> Iterator[Ignored]:
    """Yield what each unknown variable was probably meant to set."""
    for variable in unrecognized(environment):
        if flag := _flag_meant(
            variable.removeprefix(PREFIX), _SPELLINGS, is_peer="PEER" in variable
        ):
            mend = f"rename it to {variable_of(flag)}"
            yield Ignored(variable, flag, environment[variable], "is an unknown variable", mend)


def overridden(flags: Settings, environment: Mapping[str, str], file: str) -> Iterator[Ignored]:
    """Yield the flags and variables that a configuration file overrides."""
    given: list[tuple[str, str, object]] = [
        (f"--{name}", name, value) for name, value in flags.given.items()
    ]
    given += [
        (variable, name, environment[variable])
        for name in ACCEPTED
        if (variable := variable_of(name)) in environment
    ]
    given += [(each.name, each.flag, each.value) for each in unknown_variables(environment)]
    for name, flag, value in given:
        why = "is ignored beside a configuration file"
        yield Ignored(name, flag, value, why, _as_key(flag, value, file))


def check_ignored(settings: Settings, config: Config) -> Iterator[Problem]:
    """Yield a problem for each ignored setting without which the member would admit anybody, or start empty."""
    for each in settings.ignored:
        if not each.value:
            continue
        if harm := _open_port(each, settings, config) or _missed_member(each, config):
            why = f"{each.why}, so {harm}"
            mend = f"{each.mend}, or remove {each.name} if that is intended"
            yield Problem(each.name, format_value(each.value), why, mend)


def _open_port(ignored: Ignored, settings: Settings, config: Config) -> str:
    name = ignored.flag.removeprefix("peer-")
    if not (name == _AUTHORITY or (name == _AUTH and str(ignored.value).lower() in _TRUE)):
        return ""
    side, security, urls = (
        ("client", config.client_transport_security, config.etcd_api_urls())
        if name == ignored.flag
        else ("peer", config.peer_transport_security, config.listen_peer_urls)
    )
    has_tls, listen = any(map(is_secure, urls)), f"listen-{side}-urls"
    if has_tls and security.requires_certificates:
        return ""
    # On URLs that the user wrote without TLS, the setting would have no effect even if it were used.
    meant = [str(each.value) for each in settings.ignored if each.flag == listen]
    if has_tls or not settings.is_set(listen) or any("https:" in each for each in meant):
        return f"the member would admit {side}s without a certificate"
    return ""


def _missed_member(ignored: Ignored, config: Config) -> str:
    if ignored.flag != _DATA_DIR or has_member(config.data_dir) or contains_log(config.wal_dir):
        return ""
    directory = str(ignored.value)
    # An unreadable directory proves nothing.
    with suppress(ConfigError, OSError):
        if has_member(directory) and not _is_leftover(Path(directory), config):
            return f"the member would start without that data, in {config.data_dir}"
    return ""


def _is_leftover(directory: Path, config: Config) -> bool:
    """Return whether a directory has only files of etcd that the member can do without."""
    if config.initial_cluster_state == "existing":
        # After a migration, the member gets its data from the cluster.
        return has_etcd_data(directory)

    def is_unused(reader: BoltReader) -> bool:
        is_used = any(next(reader.bucket(each), None) for each in (buckets.KEY, buckets.AUTH_USERS))
        return not is_used and not missing_writes(reader, directory / "member/wal")

    # Debian's package starts an etcd when it is installed.
    has_own_log = any(contains_log(str(directory / each / "wal")) for each in ("", IMPORTED))
    return not has_own_log and bool(from_store(directory, is_unused))
