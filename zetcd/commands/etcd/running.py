"""Runs a member using etcd's command-line arguments, and exits with an etcd-compatible status."""

from __future__ import annotations

import os
import platform
import signal
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NoReturn

from zetcd import __version__
from zetcd.commands.encryption_variables import ignored_variables, is_required
from zetcd.commands.etcd.checks import check, check_initial_cluster
from zetcd.commands.etcd.command_line import (
    HelpRequested,
    ShadowedVariable,
    UsageError,
    add_environment,
    read_command_line,
    unrecognized,
    variable_of,
)
from zetcd.commands.etcd.flags import (
    ENABLE_V2,
    FLAGS,
    LEGACY_FLAGS,
    LISTS,
    NO_V2,
    Flag,
    FlagType,
    Treatment,
)
from zetcd.commands.etcd.ignored import check_ignored, overridden, unknown_variables
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.commands.etcd.translation import translate
from zetcd.commands.lean_start import collector_paused, import_now
from zetcd.common.go_text import os_error_text
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.common.presence import exists
from zetcd.common.saved_text import NotUtf8
from zetcd.common.version import API_VERSION
from zetcd.config import Config, ConfigError, config_from_table
from zetcd.config.certificate_checks import check_default_urls
from zetcd.config.loading import contains_log, read_text, refuse_wrong_place
from zetcd.errors import ExitCode, require_asserts
from zetcd.telemetry import log as telemetry
lazy from zetcd.commands.etcd.config_file import read_config_file
lazy from zetcd.commands.etcd.new_cluster import force_new_cluster, remove_marker
lazy from zetcd.commands.supervise import run_node
lazy from zetcd.supervision.config_file import ConfigFile

#: The exit codes used by etcd.
_FAILED: Final = 1
_USAGE: Final = 2
#: Maps each etcd subcommand to a suggested alternative.
_SUBCOMMANDS: Final = {
    "gateway": "use any TCP proxy (HAProxy, nginx stream, socat) to forward a port to the members' client URLs",
    "grpc-proxy": "use etcd's own proxy, which works with zetcd members: etcd grpc-proxy start --endpoints=URLS",
}
#: The pid of the init process, which the kernel protects from being terminated by signals.
_INIT_PID: Final = 1
USAGE: Final = """\
Usage:

  zetcd etcd [flags]
    Start a member using etcd's flags.

  zetcd etcd --version
    Show version information.

  zetcd etcd -h | --help
    Show how zetcd handles each flag.

  zetcd etcd --config-file
    Path to the server configuration file. Note that if a configuration file is provided, other
    command line flags and environment variables will be ignored."""

#: The width of the help text.
_COLUMNS: Final = 100
_TREATMENT_PREFIXES: Final = {
    Treatment.ACTED_ON: "",
    Treatment.IGNORED: "Ignored with a warning: ",
    Treatment.REFUSED: "Refused: ",
}


def run_as_etcd(arguments: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
    """Emulate the etcd command with the given arguments and environment, and then exit the process."""
    settings, rest = read_arguments(arguments)
    with exit_if_invalid():
        settings = with_all_sources(settings, rest, environment)
        config = configure(settings, environment)
    run_member(config, settings, environment)


def read_arguments(arguments: Sequence[str]) -> tuple[Settings, tuple[str, ...]]:
    """Return the flags and the positional arguments, or exit if they do not ask to run a member."""
    require_asserts()
    if arguments and arguments[0] in _SUBCOMMANDS:
        _print_error(f"zetcd etcd {arguments[0]} is not implemented; {_SUBCOMMANDS[arguments[0]]}")
        sys.exit(_FAILED)
    try:
        settings, rest = read_command_line(arguments)
    except HelpRequested:
        _print_error(USAGE)
        sys.stdout.write(help_text() + "\n")
        sys.exit(ExitCode.OK)
    except UsageError as error:
        _print_error(f"{error}\n{USAGE}")
        sys.exit(_USAGE)
    if not rest and settings.given.get("version"):
        _print_versions()
        sys.exit(ExitCode.OK)
    telemetry.configure_process(logger="zap")
    return settings, rest


@contextmanager
def exit_if_invalid() -> Iterator[None]:
    """Log an error in the settings, and exit with the same status as etcd."""
    log = telemetry.get_logger()
    try:
        yield
    except ShadowedVariable as error:
        log.critical(str(error), **{"environment-variable": error.variable})
        sys.exit(_FAILED)
    except (LauncherError, ConfigError) as error:
        log.warning("failed to verify flags", error=str(error))
        sys.exit(_FAILED)
    except OSError as error:
        log.warning("failed to verify flags", error=os_error_text(error, "open"))
        sys.exit(_FAILED)


def configure(settings: Settings, environment: Mapping[str, str]) -> Config:
    """Check the settings, log warnings about them, and return the member's configuration."""
    log = telemetry.get_logger()
    config, warnings = checked(settings, environment)
    for warning in warnings:
        log.warning(warning)
    if not settings.is_set("data-dir"):
        log.warning("'data-dir' was empty; using default", **{"data-dir": config.data_dir})
    if settings.value("bootstrap-defrag-threshold-megabytes"):
        log.info("Skipping defragmentation")
    return config


def checked(settings: Settings, environment: Mapping[str, str]) -> tuple[Config, tuple[str, ...]]:
    """Return the member's configuration and any warnings. Raise `LauncherError` or `ConfigError` if it is invalid."""
    check(settings)
    name = str(settings.value("name"))
    data_dir = str(settings.value("data-dir") or f"{name}.etcd")
    if not settings.is_set("data-dir"):
        data_dir = _default_data_dir(name)
    if settings.file:
        refuse_wrong_place(Path(settings.file), settings.values(), data_dir)
    has_data = contains_log(str(settings.value("wal-dir") or f"{data_dir}/wal"))
    translation = translate(settings, has_data=has_data)
    table = translation.table | {"data-dir": data_dir}
    if not has_data:
        check_initial_cluster(settings)
    # The encryption settings come from the environment, because etcd has no flags for them.
    table["encryption-key-file"] = environment.get(KEY_FILE_VARIABLE, "")
    table["encryption-required"] = is_required(environment)
    config = config_from_table(table)
    # The table has etcd's default URLs filled in, so it does not show which of them the user wrote.
    written = {key: value for key, value in table.items() if key in settings.values()}
    if problems := [*check_default_urls(config, written), *check_ignored(settings, config)]:
        raise ConfigError(problems=problems)
    return config, translation.warnings


def _default_data_dir(name: str) -> str:
    """Return the default data directory.

    Prefer etcd's default directory. If only zetcd's default directory exists, use that instead. zetcd's default is the
    one used by zetcdutl and ``zetcd supervise``.
    """
    own = f"{name}.zetcd"
    return (
        own if contains_log(f"{own}/wal") and not exists(Path(f"{name}.etcd")) else f"{name}.etcd"
    )


def with_all_sources(
    settings: Settings, rest: Sequence[str], environment: Mapping[str, str]
) -> Settings:
    """Load the settings from the configuration file, if any, or otherwise from flags and the environment."""
    log = telemetry.get_logger()
    if rest:
        raise LauncherError(f'"{rest[0]}" is not a valid flag')
    file = settings.given.get("config-file") or environment.get(variable_of("config-file"))
    if file:
        found = file_settings(str(file), settings, environment)
        log.info(
            "loaded server configuration, other configuration command line flags and environment "
            "variables will be ignored if provided",
            path=str(file),
        )
        return found
    for variable, value in add_environment(settings, environment).items():
        log.info(
            "recognized and used environment variable",
            **{"variable-name": variable, "variable-value": value},
        )
    for variable in unrecognized(environment):
        advice = {"mend": NO_V2} if variable == variable_of(ENABLE_V2) else {}
        log.warning(
            "unrecognized environment variable", **{"environment-variable": variable}, **advice
        )
    settings.ignored += unknown_variables(environment)
    return settings


def file_settings(file: str, flags: Settings, environment: Mapping[str, str]) -> Settings:
    """Read a configuration file, which overrides the flags and the environment."""
    try:
        text = read_text(Path(file))
    except NotUtf8 as error:
        raise LauncherError(str(error)) from error
    found = read_config_file(file, text)
    found.ignored += overridden(flags, environment, file)
    return found


def run_member(config: Config, settings: Settings, environment: Mapping[str, str]) -> NoReturn:
    """Run the member, and then exit the process with the same status as etcd."""
    with collector_paused():
        import_now(force_new_cluster, remove_marker, run_node)
    prepare = force_new_cluster if settings.value("force-new-cluster") else remove_marker
    ending = run_node(
        config,
        notify_socket=environment.get("NOTIFY_SOCKET", ""),
        prepare=prepare,
        warnings=ignored_variables(config, environment),
        etcd_file=_watched(settings.file) if settings.file else None,
    )
    if ending.code is ExitCode.REMOVED:
        # Exit successfully, as etcd does, so that a service manager does not restart the member.
        sys.exit(ExitCode.OK)
    if ending.code is not ExitCode.OK:
        sys.exit(_FAILED)
    if ending.signal is not None and os.getpid() != _INIT_PID:
        # Re-raise the signal, as etcd does, so that the parent process sees it in the exit status.
        signal.signal(ending.signal, signal.SIG_DFL)
        os.kill(os.getpid(), ending.signal)
    sys.exit(ExitCode.OK)


def _watched(file: str) -> ConfigFile:
    return ConfigFile(Path(file), lambda text: read_config_file(file, text).values())


def _print_versions() -> None:
    machine = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    sys.stdout.write(
        f"etcd Version: {API_VERSION}\n"
        f"Git SHA: zetcd-{__version__}\n"
        f"Go Version: none, Python {platform.python_version()}\n"
        f"Go OS/Arch: {sys.platform}/{machine}\n"
    )


def _print_error(text: str) -> None:
    sys.stderr.write(text + "\n")


def help_text() -> str:
    """Return the help text, which describes how zetcd handles each flag."""
    lines: list[str] = []
    section = ""
    for flag in FLAGS.values():
        if flag.section != section:
            section = flag.section
            lines += ["", f"{section}:"]
        lines.append(f"  --{flag.name} {_format_default(flag)}".rstrip())
        note = _TREATMENT_PREFIXES[flag.treatment] + flag.note
        if note:
            lines += textwrap.wrap(
                note[0].upper() + note[1:] + ".",
                _COLUMNS,
                initial_indent="    ",
                subsequent_indent="    ",
            )
    lines += ["", "Accepted but ignored, as in etcd:"]
    lines += textwrap.wrap(
        ", ".join(f"--{name}" for name in LEGACY_FLAGS),
        _COLUMNS,
        initial_indent="  ",
        subsequent_indent="  ",
    )
    return "\n".join(lines[1:])


def _format_default(flag: Flag) -> str:
    if flag.kind in (FlagType.STRING, *LISTS):
        return f"'{flag.default}'"
    return f"'{flag.default}'" if flag.kind is FlagType.BOOL else flag.default
