"""Finds the local etcd process and reads its settings.

Flags, environment variables and the configuration file are parsed as in ``zetcd etcd``, except that unknown settings
are reported rather than rejected, because the available flags vary between etcd versions.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import psutil

from zetcd.commands.etcd.command_line import (
    UsageError,
    add_environment,
    read_command_line,
    unrecognized,
    variable_of,
)
from zetcd.commands.etcd.config_file import load_yaml, read_config_file
from zetcd.commands.etcd.flags import ACCEPTED, FlagType, Treatment
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.commands.etcd.translation import translate
from zetcd.config import Config
from zetcd.config.loading import bootstrap_config_from_table, read_text
from zetcd.config.standby_checks import pass_target
from zetcd.config.urls import HostPort
from zetcd.errors import ConfigError, ExitCode
from zetcd.setup.report import SetupError
from zetcd.standby.local_etcd import LocalEtcd, with_files

_PROGRAM: Final = re.compile(r"etcd([-.0-9].*)?")
#: These settings only apply during bootstrap, so they may be out of date on a running member.
_BOOTSTRAP: Final = ("initial-cluster", "initial-advertise-peer-urls", "discovery")
#: Process start times are only accurate to about a second.
_START_SLACK_SECONDS: Final = 2.0


def find_etcd(address: HostPort | None = None, pid: int = 0) -> LocalEtcd:
    """Find a local etcd process by ``pid`` or, if no pid is given, by its listen ``address``.

    If neither is given, exactly one etcd process must be running.

    Raises:
        SetupError: no matching process was found, or its settings cannot be read.
    """
    try:
        pid = pid or _only_etcd(address)
        process = psutil.Process(pid)
        if not _PROGRAM.fullmatch(process.name()):
            raise SetupError(f"--pid {pid} does not refer to an etcd process", ExitCode.USAGE)
        return _read(process)
    except psutil.NoSuchProcess:
        raise SetupError(f"no process found with pid {pid}", ExitCode.USAGE) from None
    except psutil.AccessDenied:
        text = f"cannot read the settings of process {pid}; run this command as root or as the user that runs etcd"
        raise SetupError(text, ExitCode.USAGE) from None
    except (OSError, ValueError, UsageError, LauncherError, ConfigError) as error:
        text = f"cannot read the settings of etcd (pid {pid}): {error}"
        raise SetupError(text, ExitCode.CONFIG) from None


def etcd_behind(config: Config) -> LocalEtcd | None:
    """Return the etcd process that a standby member forwards clients to, or None if it cannot be inspected."""
    with suppress(SetupError):
        return find_etcd(pass_target(config)) if config.standby.pass_to else None
    return None


def _only_etcd(address: HostPort | None) -> int:
    found = set()
    for each in psutil.net_connections("tcp"):
        if each.status != psutil.CONN_LISTEN or not each.pid or not each.laddr:
            continue
        bound = HostPort(*each.laddr)
        if address and address.is_name and bound.is_loopback:
            bound = HostPort(address.host, bound.port)
        if address is None or address.overlaps(bound):
            with suppress(psutil.Error):
                if _PROGRAM.fullmatch(psutil.Process(each.pid).name()):
                    found.add(each.pid)
    if not found:
        place = f"on port {address.port}" if address else "on any local address"
        text = (
            f"etcd is not listening {place}, or is running as another user. Make sure that etcd is running, and "
            "run this command as root"
        )
        raise SetupError(text)
    if len(found) > 1:
        pids = ", ".join(map(str, sorted(found)))
        raise SetupError(
            f"multiple etcd processes are running ({pids}); use --pid to select one", ExitCode.USAGE
        )
    return found.pop()


def _read(process: psutil.Process) -> LocalEtcd:
    locate = partial(_resolve_path, process)
    settings = read_settings(process.cmdline()[1:], process.environ(), locate)
    started = process.create_time() + _START_SLACK_SECONDS
    if settings.file and Path(settings.file).stat().st_mtime > started:
        settings.warnings.append(
            f"{settings.file} has changed since etcd started, so etcd may be running with different settings"
        )
    translation = translate(settings, has_data=True)
    table = {key: at for key, at in translation.table.items() if not key.startswith(_BOOTSTRAP)}
    table = with_files(table, lambda files: {name: locate(at) for name, at in files.items()})
    config = bootstrap_config_from_table(
        table | {"initial-advertise-peer-urls": ["http://localhost:2380"]}
    )
    sockets = process.net_connections("tcp")
    ports = frozenset(each.laddr.port for each in sockets if each.status == psutil.CONN_LISTEN)
    return LocalEtcd(
        pid=process.pid,
        table=table,
        config=config,
        left_out=translation.warnings,
        ports=ports,
        config_file=settings.file,
    )


def _resolve_path(process: psutil.Process, name: str) -> str:
    """Resolve a path from the etcd process's point of view, since it may be running in a container."""
    plain = Path(process.cwd(), name)
    inside = Path(f"/proc/{process.pid}/root{plain}")
    is_elsewhere = inside.exists() and not (plain.exists() and plain.samefile(inside))
    return str(inside if is_elsewhere else plain)


def read_settings(
    arguments: Sequence[str], environment: Mapping[str, str], locate: Callable[[str], str]
) -> Settings:
    """Read etcd's settings from its arguments and environment. A configuration file overrides both."""
    settings = Settings()
    for name, words in _flags(arguments):
        _add(settings, name, partial(_from_flag, words))
    if file := settings.given.get("config-file") or environment.get(variable_of("config-file")):
        return _read_file(locate(str(file)))
    for name in ACCEPTED:
        if value := environment.get(variable_of(name)):
            _add(settings, name, partial(_from_variable, variable_of(name), value))
    settings.warnings += [
        f"${each} is not recognized by zetcd" for each in unrecognized(environment)
    ]
    return settings


def _flags(arguments: Sequence[str]) -> Iterator[tuple[str, list[str]]]:
    """Yield each flag's name together with its one or two command-line arguments."""
    rest = list(arguments)
    while rest and rest[0] != "--":
        word = rest.pop(0)
        if not word.startswith("-"):
            raise UsageError(
                f"the process is running the {word!r} subcommand and is not a cluster member"
            )
        name, equals, _ = word.lstrip("-").partition("=")
        if equals or not rest:
            has_value = False
        elif name in ACCEPTED:
            has_value = ACCEPTED[name].kind is not FlagType.BOOL
        else:
            has_value = not rest[0].startswith("-")
        yield name, [word, rest.pop(0)] if has_value else [word]


def _from_flag(words: list[str]) -> Settings:
    return read_command_line(words)[0]


def _from_variable(variable: str, value: str) -> Settings:
    settings = Settings()
    add_environment(settings, {variable: value})
    return settings


def _read_file(path: str) -> Settings:
    settings, content = Settings(file=path), load_yaml(read_text(Path(path)))[0] or {}
    if not isinstance(content, dict):
        raise LauncherError(f"{path} does not contain a YAML mapping of settings")
    for key, value in content.items():
        text = json.dumps({key: value}, ensure_ascii=False)
        _add(settings, str(key).lower(), partial(read_config_file, path, text))
    return settings


def _add(settings: Settings, name: str, read: Callable[[], Settings]) -> None:
    """Add a setting under its current name. Raise an error if a setting that zetcd uses cannot be parsed."""
    if name.startswith(_BOOTSTRAP):
        return
    try:
        one = read()
    except UsageError, LauncherError:
        flag = ACCEPTED.get(name)
        if flag.treatment is Treatment.ACTED_ON if flag else settings.file:
            raise
        settings.warnings.append(f"--{name} is ignored: zetcd does not have this setting")
        return
    for key, value in one.given.items():
        settings.given[ACCEPTED[key].name if key in ACCEPTED else key] = value
    settings.warnings += one.warnings
