"""The ``zetcd`` command-line interface. Builds a `Config` from flags and starts the requested process.

Imports are lazy, so that ``zetcd --help`` responds immediately.
"""

from __future__ import annotations

import errno
import os
import sys
import time
from importlib import import_module
from pathlib import Path
from typing import Any, Final, NoReturn, cast

import click
lazy import zmq

from zetcd import __version__
from zetcd.commands.lean_start import collector_paused, import_now, import_structlog_without_rich
from zetcd.commands.output import finish_output
from zetcd.commands.repeated_options import refuse_repeats
from zetcd.common.compiled import kind_of_modules
from zetcd.errors import ConfigError, ExitCode, Problem, require_asserts
from zetcd.runtime.processes.core_files import forbid_core_files
from zetcd.runtime.processes.stop_signals import exit_on_sigterm
lazy from zetcd.commands.demo import run_demo
lazy from zetcd.commands.encryption_variables import ignored_variables
lazy from zetcd.commands.etcd.running import checked, file_settings
lazy from zetcd.commands.etcd.settings import LauncherError, Settings
lazy from zetcd.commands.local import LocalOptions, run_local
lazy from zetcd.commands.supervise import run_node
lazy from zetcd.common.keys.curve import UnusableKeys, write_keys
lazy from zetcd.config import Config, config_from_table, load_config
lazy from zetcd.config.certificate_checks import unchecked_listeners
lazy from zetcd.config.loading import is_etcd_file
lazy from zetcd.config.warnings import config_warnings, forwarded_peer_ports
lazy from zetcd.runtime.files.key_text import encoding_problems
lazy from zetcd.runtime.files.served import record_place
lazy from zetcd.runtime.files.unlisted import unlisted_problems
lazy from zetcd.runtime.tls.certificates import check_local_files, check_revocation_lists

#: Commands that are defined in other modules and imported on demand.
_LAZY_COMMANDS: Final = {
    "backup": ("zetcd.commands.backup.commands", "backup_group"),
    "bench": ("zetcd.commands.bench.command", "bench_command"),
    "check": ("zetcd.commands.check", "check_command"),
    "etcd": ("zetcd.commands.etcd.command", "etcd_command"),
    "manual": ("zetcd.commands.manual", "manual_command"),
    "operator": ("zetcd.commands.operator", "operator_command"),
    "readdress": ("zetcd.commands.recovery.commands", "readdress_command"),
    "recover": ("zetcd.commands.recovery.commands", "recover_command"),
    "standby": ("zetcd.commands.standby.commands", "standby_group"),
    "status": ("zetcd.commands.status", "status_command"),
    "survivor": ("zetcd.commands.recovery.survivor", "survivor_command"),
    "wal": ("zetcd.commands.wal_dump", "wal_group"),
    **{
        name: ("zetcd.commands.setup", f"{name}_command")
        for name in ("grant", "init", "join", "renew", "rotate")
    },
}
_FILE: Final = click.Path(path_type=Path, dir_okay=False)
_DIRECTORY: Final = click.Path(path_type=Path, file_okay=False)


class LazyGroup(click.Group):
    """A command group that imports some of its subcommands on first use."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted([*super().list_commands(ctx), *_LAZY_COMMANDS])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command, importing it if necessary."""
        if cmd_name in _LAZY_COMMANDS:
            module, attribute = _LAZY_COMMANDS[cmd_name]
            return cast(click.Command, getattr(import_module(module), attribute))
        return super().get_command(ctx, cmd_name)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if not ctx.resilient_parsing:
            refuse_repeats(args[0], args[1:])
        return super().resolve_command(ctx, args)

    def __call__(self, *arguments: Any, **settings: Any) -> NoReturn:  # noqa: ANN401 - click's own signature
        """Run as the program. A full disk is no bug, so it gets a message instead of a traceback."""
        code = 0
        try:
            self.main(*arguments, **settings)
        except SystemExit as ending:
            if not isinstance(ending.code, int):
                raise
            code = ending.code
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            click.echo(f"Error: {error}", err=True)
            code = ExitCode.FAILED
        sys.exit(code if sys.stdout is None else finish_output(code, ExitCode.FAILED))


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, prog_name="zetcd")
def main() -> None:
    """A distributed key-value store compatible with etcd."""
    require_asserts()
    exit_on_sigterm()
    forbid_core_files()


@main.command()
@click.argument("config_file", required=False, type=_FILE)
@click.option("--name", help="Node name. Cannot be used with CONFIG_FILE.")
@click.option(
    "--data-dir", help="Path to the node's data directory. Cannot be used with CONFIG_FILE."
)
def supervise(config_file: Path | None, name: str | None, data_dir: str | None) -> None:
    """Run a node until it receives SIGTERM or SIGINT.

    If CONFIG_FILE is omitted, this command runs a single-node cluster with default settings and stores its data in
    ./default.zetcd.
    """
    settings = {"name": name, "data-dir": data_dir}
    given = {key: value for key, value in settings.items() if value is not None}
    if config_file is not None and given:
        options = " and ".join(f"--{key}" for key in given)
        raise click.UsageError(
            f"{options} cannot be used with a configuration file; edit {config_file} instead"
        )
    with collector_paused():
        import_structlog_without_rich()
        configured_at = time.monotonic()
        config = _load(config_file, given)
        warnings = _ignored_variables(config)
        import_now(run_node)
    notify_socket = os.environ.get("NOTIFY_SOCKET", "")
    ending = run_node(
        config,
        notify_socket=notify_socket,
        warnings=warnings,
        configured_at=configured_at,
        file=config_file,
    )
    sys.exit(ending.code)


@main.command()
@click.option("--nodes", default=1, show_default=True, type=click.IntRange(1, 9))
@click.option(
    "--dir",
    "directory",
    type=_DIRECTORY,
    help="Directory for configuration and data. Default: a temporary directory.",
)
@click.option(
    "--base-port",
    default=2380,
    show_default=True,
    type=click.IntRange(1024, 65_000),
    help="First port to use. Node i serves the etcd API on this port + 10*i, and uses the next two ports "
    "for peers and native clients.",
)
@click.option(
    "--demo",
    "with_demo",
    is_flag=True,
    help="Demonstrate put, get and watch, and print commands for you to try.",
)
@click.option(
    "--console",
    default="read",
    show_default=True,
    type=click.Choice(["off", "read", "edit"]),
    help="Console mode for a new cluster. Use edit to allow keys to be modified from the console.",
)
def local(
    nodes: int, directory: Path | None, base_port: int, *, with_demo: bool, console: str
) -> None:
    """Run a local cluster until stopped by SIGTERM or SIGINT.

    When you run this command in a terminal or with --demo, each node logs to a file in its own directory. Otherwise,
    all nodes log to standard error.
    """
    demo = run_demo if with_demo else None
    sys.exit(run_local(LocalOptions(nodes, directory, base_port, demo, console=console)))


@main.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@click.option(
    "--dir",
    "directory",
    type=_DIRECTORY,
    default=".",
    help="Directory to write the key files to. Default: the current directory.",
)
def keys(names: tuple[str, ...], directory: Path) -> None:
    """Generate key pairs for the native protocol.

    The secret key is written to NAME.key and must not be shared. The public key is written to NAME.pub. Distribute each
    member's public key to all clients, and each client's public key to all members. For a client key, NAME is the
    client's user name.
    """
    for name in names:
        try:
            secret, public = write_keys(directory, name)
        except UnusableKeys as error:
            click.echo(str(error), err=True)
            sys.exit(ExitCode.FAILED)
        click.echo(f"{secret}  secret\n{public}  public")


@main.group()
def config() -> None:
    """Check configuration files, and record that they have served."""


@config.command()
@click.argument("config_file", type=_FILE)
@click.option("--show", is_flag=True, help="Print all settings, including defaults.")
def check(config_file: Path, *, show: bool) -> None:
    """Validate CONFIG_FILE and report all problems found.

    A file in YAML is checked as a configuration for zetcd etcd, together with the ETCD_* variables that are set.
    """
    is_yaml = is_etcd_file(config_file)
    found, of_etcd = _load_as_etcd(config_file) if is_yaml else (_load(config_file, {}), ())
    if problems := [*unlisted_problems(found), *encoding_problems(found)]:
        _refuse(ConfigError(problems=problems, source=str(config_file)))
    try:
        of_files = [*check_revocation_lists(found), *check_local_files(found)]
    except ConfigError as error:
        _refuse(error)
    warnings = [
        *of_etcd,
        *config_warnings(found),
        *forwarded_peer_ports(found),
        *unchecked_listeners(found),
        *of_files,
        *_ignored_variables(found),
    ]
    for each in warnings:
        click.echo(f"warning: {each}", err=True)
    count = len(warnings)
    result = f"valid, with {count} warning{'s' * (count > 1)}" if count else "no problems found"
    # TOML is UTF-8 in every locale.
    click.echo(found.to_toml(is_whole=True).encode() if show else f"{config_file}: {result}")


@config.command()
@click.argument("config_file", type=_FILE)
def record(config_file: Path) -> None:
    """Record in CONFIG_FILE.served where the member keeps its data.

    With that record, a member neither starts while its disk is not mounted, nor founds an empty cluster if it is lost.
    A member writes it by itself if it may. Otherwise, run this command as root once the member is ready, as
    deploy/zetcd.service does.
    """
    try:
        record_place(config_file, _load(config_file, {}))
    except OSError as error:
        raise click.ClickException(
            f"cannot record that {config_file} has served: {error}"
        ) from None


@main.command()
def version() -> None:
    """Print version information and exit."""
    click.echo(f"zetcd {__version__}, {kind_of_modules()}")
    click.echo(f"Python {sys.version.split()[0]}  ZeroMQ {zmq.zmq_version()}")


def _load(file: Path | None, settings: dict[str, str]) -> Config:
    """Load the configuration from ``file`` if given, or from ``settings`` otherwise. Exit if it is invalid."""
    try:
        return (
            load_config(file, checks_place=True)
            if file is not None
            else config_from_table(settings)
        )
    except ConfigError as error:
        _refuse(error)


def _load_as_etcd(file: Path) -> tuple[Config, tuple[str, ...]]:
    """Load a file as ``zetcd etcd`` does, and return its warnings too. Exit if it is invalid."""
    click.echo(f"{file} is YAML, so it is checked for: zetcd etcd --config-file {file}", err=True)
    try:
        return checked(file_settings(str(file), Settings(), os.environ), os.environ)
    except LauncherError as error:
        click.echo(str(error), err=True)
        sys.exit(ExitCode.CONFIG)
    except ConfigError as error:
        _refuse(error)


def _ignored_variables(config: Config) -> list[Problem]:
    """Return warnings about ignored environment variables.

    Exit if the environment requires encryption but ``config`` does not.
    """
    try:
        return ignored_variables(config, os.environ)
    except ConfigError as error:
        _refuse(error)


def _refuse(error: ConfigError) -> NoReturn:
    click.echo(str(error), err=True)
    sys.exit(ExitCode.CONFIG)
