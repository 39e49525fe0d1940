"""Loads a TOML file into a validated `Config`.

This is the only module that depends on the environment. It looks up the temporary directory and the current user.
"""

from __future__ import annotations

import dataclasses
import errno
import hashlib
import os
import re
import shlex
import socket
import stat
import tempfile
import tomllib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from zetcd.common.keys.unreadable import advice_for
from zetcd.common.presence import is_dir, matching
from zetcd.common.saved_text import decode_text, with_newlines
from zetcd.config.certificate_checks import check_default_urls, with_native_port_closed
from zetcd.config.cross_checks import needed_limits, validate, validate_initial_member
from zetcd.config.pasted import pasted_at_error
from zetcd.config.rules import Section, format_value, key_of, read_section, unknown_key
from zetcd.config.tree import SECTIONS, Config
from zetcd.config.urls import (
    KERNEL_SOCKET_PATH_BYTES_MAX,
    format_initial_cluster,
    parse_initial_cluster,
    with_address,
)
from zetcd.errors import ConfigError, Problem

#: Distinguishes an etcd YAML configuration file from invalid TOML by its first non-comment line.
_YAML_START: Final = re.compile(r"(?:\s|#.*\n)*(?:---|\{|[\w-]+:\s)")
_VARIABLE: Final = re.compile(r"^(?:export )?ETCD_\w+=", re.MULTILINE)
#: Maximum path length for the sockets that connect actors. The kernel's limit is 107 bytes.
SOCKET_PATH_BYTES_MAX: Final = 80
#: Maps the name of each TOML table to its attribute in `Config`.
_SECTION_NAMES: Final = {key_of(attribute): attribute for attribute in SECTIONS}
_ABOVE_SECTIONS: Final = (
    "move it above the first [section] header, because any key "
    "below a header belongs to that section"
)
#: Glob pattern for log segment files. It does not match etcd's segments, whose names have a different length.
_SEGMENTS: Final = "????????-????????????????.wal"
#: Name of the runtime directory inside the data directory.
_RUNTIME_NAME: Final = "run"
#: The longest socket name used in the runtime directory.
_SOCKET_NAME_LONGEST: Final = "etcd-gateway-255"
#: Pairs each listen URL setting with the corresponding advertise URL setting, if any.
_LISTS: Final = (
    ("listen_peer_urls", "initial_advertise_peer_urls"),
    ("listen_client_urls", "advertise_client_urls"),
    ("listen_native_client_urls", "advertise_native_client_urls"),
    ("listen_client_http_urls", ""),
    ("listen_metrics_urls", ""),
)
#: Far more than any configuration needs. The limit catches a snapshot or a device that was named by mistake.
_FILE_BYTES_MAX: Final = 16 * 1024 * 1024
#: How deeply TOML tables and arrays may be nested. A valid configuration needs three levels.
_DEPTH_MAX: Final = 32
_PORT_0: Final = re.compile(r"(?<=:)0(?=/?(?:,|$))")


def read_saved(path: Path) -> bytes:
    """Return the content of a text file. Raise `OSError` if it is unreadable or too large."""
    with path.open("rb") as file:
        content = file.read(_FILE_BYTES_MAX + 1)
    if len(content) > _FILE_BYTES_MAX:
        reason = f"the file exceeds the limit of {_FILE_BYTES_MAX} bytes"
        raise OSError(errno.EFBIG, reason, str(path))
    return content


def read_text(path: Path) -> str:
    r"""Read a text file and normalize its line endings to ``\n``. Raise `OSError` if it is unreadable or not UTF-8."""
    return with_newlines(decode_text(read_saved(path), path))


def _section_hints() -> dict[str, str]:
    """Map each key to a hint that names its correct section. The hint is shown if the key is misplaced."""
    sections: dict[str, list[str]] = {}
    for name, attribute in _SECTION_NAMES.items():
        for key in _keys_of(SECTIONS[attribute]):
            sections.setdefault(key, []).append(f"[{name}]")
    places = {
        key: f"move it to the {' or '.join(names)} section" for key, names in sections.items()
    }
    return places | dict.fromkeys(_keys_of(Config), _ABOVE_SECTIONS)


def _keys_of(kind: type[Section]) -> list[str]:
    return [key_of(each.name) for each in dataclasses.fields(kind) if "rule" in each.metadata]


_SECTION_HINTS: Final = _section_hints()


def load_config(path: Path | str | None = None, *, checks_place: bool = False) -> Config:
    """Load the TOML file at ``path``, or return the default single-node configuration if no path is given.

    A command that would take a missing member for a new or lost one sets ``checks_place`` (see `refuse_wrong_place`).

    Raises:
        ConfigError: the file cannot be read, or is invalid. All problems are reported together.
    """
    if path is None:
        return config_from_table({})
    try:
        text = read_text(Path(path))
    except OSError as error:
        mend = advice_for(error, "specify a different file")
        problem = Problem("file", format_value(str(path)), error.strerror or str(error), mend)
        raise ConfigError(problems=[problem], source=str(path)) from error
    config = parse_config(text, source=str(path))
    if checks_place:
        refuse_wrong_place(Path(path), parse_toml(text), f"{config.name}.zetcd")
    return config


def refuse_wrong_place(file: Path, table: Mapping[str, object], default_data_dir: str) -> None:
    """Raise `ConfigError` if a relative path finds a member from the file's directory, but not from the working one."""
    problems = []
    for key, default, is_used in (
        ("data-dir", default_data_dir, has_member),
        ("wal-dir", "", contains_log),
    ):
        written = str(table.get(key) or default)
        if not written or Path(written).is_absolute():
            continue
        for home in (file.parent.resolve(), file.resolve().parent):
            here, there = str(Path(written).absolute()), str(home / written)
            # An unreadable directory proves nothing.
            with suppress(ConfigError, OSError):
                if is_used(there) and not is_used(here):
                    why = f"is relative to the working directory, and {here} has no member, but {there} has one"
                    mend = (
                        f"to use that member, first run: cd {shlex.quote(str(home))} ; or set {key} to "
                        f"{format_value(there)}. To make a new member here, set it to {format_value(here)}"
                    )
                    problems.append(Problem(key, format_value(written), why, mend))
                    break
    if problems:
        raise ConfigError(problems=problems, source=str(file))


def has_member(data_dir: str) -> bool:
    """Return whether a data directory has a member's files, those of etcd, or those that a recovery has moved aside."""
    path = Path(data_dir)
    return (
        is_dir(path / "member")
        or contains_log(str(path / "wal"))
        or any(matching(path, "before-recovery-*"))
    )


def parse_toml(text: str) -> dict[str, object]:
    """Parse TOML that a user wrote. Raise `ValueError` if it is invalid or nested too deeply."""
    with suppress(RecursionError):
        if _is_within(table := tomllib.loads(text), _DEPTH_MAX):
            return table
    raise ValueError(f"tables or arrays are nested more than {_DEPTH_MAX} levels deep")


def _is_within(value: object, depth: int) -> bool:
    items = list(value.values()) if isinstance(value, dict) else value
    if not isinstance(items, list):
        return True
    return depth > 0 and all(_is_within(each, depth - 1) for each in items)


def is_etcd_file(path: Path) -> bool:
    """Return whether a readable file is a configuration for ``zetcd etcd`` rather than TOML with a mistake."""
    with suppress(OSError):
        return path.suffix != ".toml" and bool(_YAML_START.match(read_text(path)))
    return False


def parse_config(text: str, source: str = "") -> Config:
    """Parse TOML text into a configuration. Raise `ConfigError` if it is invalid."""
    try:
        table = parse_toml(text)
    except ValueError as error:
        problem = Problem(
            "syntax", "", str(error), "fix the TOML syntax (note that strings must be quoted)"
        )
        if _YAML_START.match(text):
            mend = 'use key = "value" syntax, or load an etcd YAML file with: zetcd etcd --config-file FILE'
            problem = Problem("syntax", "", "the file appears to be YAML or JSON, not TOML", mend)
        elif _VARIABLE.search(text):
            mend = "set the variables in the environment and run: zetcd etcd"
            problem = Problem(
                "syntax", "", "the file contains etcd environment variables, not TOML", mend
            )
        elif text.lstrip().startswith("```"):
            why = "the file starts with a Markdown code fence"
            problem = Problem("syntax", "", why, "delete the lines that start with ```")
        elif pasted := pasted_at_error(text, error):
            problem = Problem(
                "syntax", "", f"{error}, which is the character {pasted[0]}", pasted[1]
            )
        raise ConfigError(problems=[problem], source=source) from error
    return config_from_table(table, source)


def config_from_table(table: Mapping[str, object], source: str = "") -> Config:
    """Build a configuration from a parsed TOML table. Raise `ConfigError` if it is invalid."""
    problems: list[Problem] = []
    config = _read(table, problems)
    problems += check_default_urls(config, table)
    if not problems and os.access(config.wal_dir, os.R_OK) and not validate(config):
        # The configuration is valid with or without an existing log. Skip the check for a log, because a stalled disk
        # could make `zetcd status` hang.
        return config
    is_member = contains_log(config.wal_dir)
    if is_member:
        config = _with_readable_cluster(config)
    # An unreadable value has been replaced by its default, so further problems with that setting would mislead.
    unreadable = {each.key for each in problems}
    if unreadable & {"name", "listen-peer-urls", "initial-advertise-peer-urls"}:
        unreadable.add("initial-cluster")
    found = validate(config, is_member=is_member)
    problems += (_as_written(each, table) for each in found if each.key not in unreadable)
    if problems:
        raise ConfigError(problems=problems, source=source)
    return config


def _as_written(problem: Problem, table: Mapping[str, object]) -> Problem:
    """Show a size or time that was written with a unit, followed by the number to which it was converted."""
    section, _, key = problem.key.rpartition(".")
    values = table.get(section) if section else table
    written = values.get(key) if isinstance(values, Mapping) else None
    if isinstance(written, str) and problem.value.replace(".", "", 1).isdigit():
        return problem._replace(value=f"{format_value(written)} ({problem.value})")
    return problem


def bootstrap_config_from_table(table: Mapping[str, object]) -> Config:
    """Build a configuration that is only used to create a member's data, not to run the member.

    Only the member's identity and the initial cluster are validated. `ConfigError` is raised if either is invalid.
    """
    problems: list[Problem] = []
    config = _read(table, problems)
    problems += validate_initial_member(config)
    if problems:
        raise ConfigError(problems=problems)
    return config


def _read(table: Mapping[str, object], problems: list[Problem]) -> Config:
    values = read_section(Config, table, "", problems, _SECTION_HINTS)
    for name, content in table.items():
        if isinstance(content, dict) and name not in _keys_of(Config):
            _read_actor(name, content, values, problems)
        elif name in _SECTION_NAMES:
            problems[:] = [each for each in problems if each.key != name]
            problems.append(
                Problem(name, format_value(content), "must be a table", f"write [{name}]")
            )
    # `read_section` has already converted each value to its declared type.
    config = dataclasses.replace(Config(), **values)  # type: ignore[arg-type]
    return resolve_defaults(with_free_ports(with_native_port_closed(config, table)))


def _read_actor(
    name: str, content: dict[str, object], values: dict[str, object], problems: list[Problem]
) -> None:
    attribute = _SECTION_NAMES.get(name)
    if attribute is None:
        problems.append(unknown_key(name, content, _SECTION_NAMES))
        return
    kind = SECTIONS[attribute]
    problems.extend(
        unknown_key(key, inner, (), f"{name}.")
        for key, inner in content.items()
        if isinstance(inner, dict)
    )
    section = read_section(kind, content, f"{name}.", problems, _SECTION_HINTS)
    values[attribute] = kind(**section)


def contains_log(wal_dir: str) -> bool:
    """Return whether ``wal_dir`` contains a log.

    An existing log determines the member's identity and peers.

    Raises:
        ConfigError: the current user cannot access the log directory.
    """
    try:
        return any(path.match(_SEGMENTS) for path in Path(wal_dir).iterdir())
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError as error:
        problem = Problem(
            "wal-dir",
            format_value(wal_dir),
            f"cannot be read: {error.strerror or error}",
            f"run as the directory's owner, or use chown or chmod if the member runs as user {os.geteuid()}",
        )
        raise ConfigError(problems=[problem]) from error


def _with_readable_cluster(config: Config) -> Config:
    """If ``initial-cluster`` cannot be parsed, replace it with a value that lists only this member.

    A member that already has a log ignores this setting anyway.
    """
    try:
        parse_initial_cluster(config.initial_cluster)
    except ValueError:
        alone = format_initial_cluster({config.name: config.initial_advertise_peer_urls})
        return dataclasses.replace(config, initial_cluster=alone)
    return config


def resolve_defaults(config: Config) -> Config:
    """Return a copy of ``config`` with defaults filled in for empty values and with paths made absolute."""
    config = _with_raised_limits(config)
    data_dir = Path(config.data_dir or f"{config.name}.zetcd").absolute()
    peer_urls = config.initial_advertise_peer_urls or config.listen_peer_urls
    return dataclasses.replace(
        config,
        data_dir=str(data_dir),
        wal_dir=str(Path(config.wal_dir).absolute() if config.wal_dir else data_dir / "wal"),
        runtime_dir=str(
            Path(config.runtime_dir).absolute() if config.runtime_dir else _runtime_dir(data_dir)
        ),
        listen_peer_urls=tuple(map(with_address, config.listen_peer_urls)),
        listen_native_client_urls=tuple(map(with_address, config.listen_native_client_urls)),
        initial_advertise_peer_urls=peer_urls,
        advertise_client_urls=config.advertise_client_urls or config.listen_client_urls,
        advertise_native_client_urls=(
            config.advertise_native_client_urls or config.listen_native_client_urls
        ),
        initial_cluster_state="existing" if config.join else config.initial_cluster_state,
        initial_cluster=(
            config.initial_cluster or format_initial_cluster({config.name: peer_urls})
        ),
        auto_compaction_retention=config.auto_compaction_retention or "0",
    )


def _with_raised_limits(config: Config) -> Config:
    """Return ``config`` with any default limits increased as needed to accommodate the other settings."""
    for section, name, least, _ in needed_limits(config):
        settings = getattr(config, section)
        default = getattr(SECTIONS[section](), name)
        if getattr(settings, name) == default < least:
            grown = dataclasses.replace(settings, **{name: least})
            config = dataclasses.replace(config, **{section: grown})
    return config


def _runtime_dir(data_dir: Path) -> Path:
    """Return ``<data-dir>/run``, falling back to the temporary directory if that path is too long."""
    directory = data_dir / _RUNTIME_NAME
    if len(os.fsencode(directory / _SOCKET_NAME_LONGEST)) <= SOCKET_PATH_BYTES_MAX:
        return directory
    return _short_runtime_dir(data_dir)


def _short_runtime_dir(data_dir: Path) -> Path:
    # Installed kubeadm manifests contain this path, so it must never change.
    digest = hashlib.sha256(os.fsencode(data_dir)).hexdigest()[:16]
    name = f"zetcd-{os.getuid()}-{digest}"
    # Some containers have no writable temporary directory. That is reported when the runtime directory is created.
    with suppress(FileNotFoundError):
        directory = Path(tempfile.gettempdir(), name)
        if len(os.fsencode(directory / _SOCKET_NAME_LONGEST)) <= KERNEL_SOCKET_PATH_BYTES_MAX:
            return directory
    return Path("/tmp", name)  # noqa: S108 - the directory in it is private, and verified to be


def fallback_runtime_dir(config: Config) -> Path | None:
    """Return the fallback socket directory to use when ``<data-dir>/run`` is unusable.

    Return None if ``runtime-dir`` is set to a different path.
    """
    data_dir = Path(config.data_dir)
    is_default = Path(config.runtime_dir) == data_dir / _RUNTIME_NAME
    return _short_runtime_dir(data_dir) if is_default else None


def used_fallback_runtime_dir(config: Config) -> Path | None:
    """Return `fallback_runtime_dir` if a member created it, or None otherwise.

    Ownership and permissions are checked because any user could have created that path.
    """
    spare = fallback_runtime_dir(config)
    if spare is None or not os.path.lexists(spare):
        return None
    found = spare.lstat()
    is_closed = stat.S_ISDIR(found.st_mode) and not found.st_mode & (stat.S_IRWXG | stat.S_IRWXO)
    return spare if is_closed and found.st_uid == os.geteuid() else None


# --- replacing port 0 with a free port ------------------------------------------------------------


def with_free_ports(config: Config) -> Config:
    """Return ``config`` with port 0 replaced by a free port in every listen URL.

    In advertised URLs and ``initial-cluster``, port 0 is replaced by the first port chosen for the corresponding
    listener.
    """
    changes: dict[str, object] = {}
    for listening, advertised in _LISTS:
        urls: tuple[str, ...] = getattr(config, listening)
        ports = {url: _free_port() for url in urls if _PORT_0.search(url)}
        if not ports:
            continue
        first = next(iter(ports.values()))
        changes[listening] = tuple(_PORT_0.sub(ports.get(url, ""), url) for url in urls)
        if advertised:
            told: tuple[str, ...] = getattr(config, advertised)
            changes[advertised] = tuple(_PORT_0.sub(first, url) for url in told)
        if listening == "listen_peer_urls":
            changes["initial_cluster"] = _PORT_0.sub(first, config.initial_cluster)
    # Each new value has the same type as the field that it replaces.
    return dataclasses.replace(config, **changes) if changes else config  # type: ignore[arg-type]


def _free_port() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return str(probe.getsockname()[1])
