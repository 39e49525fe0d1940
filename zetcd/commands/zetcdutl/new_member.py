"""Command-line options and startup instructions for a member of a new cluster."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

import click
from click.core import ParameterSource

from zetcd.commands.etcd_image import is_in_etcd_image
from zetcd.commands.flag_commands import FlagOption
from zetcd.commands.flag_parser import REFUSED
from zetcd.commands.recovery.options import recovery_from, recovery_options
from zetcd.common.presence import exists, is_dir, is_symlink, lexists
from zetcd.common.revisions import Recovery
from zetcd.config import Config
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.config.rules import format_value
from zetcd.errors import DataDirMismatch, InvalidArgument
from zetcd.runtime.files.etcd_files import IMPORTED, is_superseded

_DIRECTORY: Final = click.Path(path_type=Path, file_okay=False)
_DEFAULT_PEER_URL: Final = "http://localhost:2380"
#: etcd's default for ``initial-cluster-token``.
DEFAULT_TOKEN: Final = "etcd-cluster"  # noqa: S105 - part of ids, and no secret
#: Declares an option whose default is no substitute for an empty value, because it describes another cluster.
_never_empty: Final = partial(click.option, cls=FlagOption, empty=REFUSED)
_OPTIONS: Final = (
    click.option(
        "--data-dir",
        type=_DIRECTORY,
        help="Path to the data directory, which must be new or empty. Default: <name>.zetcd, or for etcdutl "
        "snapshot restore <name>.etcd, with a link under the other name.",
    ),
    click.option(
        "--wal-dir",
        type=_DIRECTORY,
        help="Path to the WAL directory. By default, the WAL is stored in the data directory.",
    ),
    _never_empty("--name", default="default", show_default=True, help="Name of this member."),
    _never_empty(
        "--initial-cluster",
        default="",
        help="All members of the new cluster, in the form name=url,name=url. Default: only this member.",
    ),
    _never_empty("--initial-advertise-peer-urls", default=_DEFAULT_PEER_URL, show_default=True),
    recovery_options,
    click.option(
        "--mark-compacted",
        is_flag=True,
        help="Compact up to the bumped revision. As in etcdutl, it goes together with a --bump-revision above 0.",
    ),
)
#: The options whose values a member's configuration decides.
_OF_MEMBER: Final = (
    "data_dir",
    "wal_dir",
    "name",
    "initial_advertise_peer_urls",
    "initial_cluster_token",
)


def member_options[Decorated: Callable[..., object] | click.Command](
    command: Decorated,
) -> Decorated:
    """Add the options used by `member_of` and `recovery_of`, except for ``--initial-cluster-token``."""
    for option in reversed(_OPTIONS):
        option(command)
    return command


def recovery_of(options: dict[str, object]) -> Recovery:
    """Return what the options ask of the revision, the history and the leases.

    Raises:
        InvalidArgument: the options contradict each other.
    """
    bump, above = options["bump_revision"], options["above_revision"]
    assert bump is None or isinstance(bump, int)
    assert isinstance(above, int)
    if bool(options["mark_compacted"]) != bool(bump):
        raise InvalidArgument("--mark-compacted and --bump-revision must be used together")
    return recovery_from(bump, above)


def is_named_etcdutl() -> bool:
    """Return whether the program was started under etcd's name."""
    return Path(sys.argv[0]).name == "etcdutl"


def _is_link_to_etcd_dir(path: Path) -> bool:
    return is_symlink(path) and path.readlink() == Path(path.name.removesuffix(".zetcd") + ".etcd")


def etcd_data_dir(name: str) -> str | None:
    """Return etcdutl's default data directory, or None if zetcd's default already exists, for example as a volume."""
    own = Path(f"{name}.zetcd")
    return None if lexists(own) and not _is_link_to_etcd_dir(own) else f"{name}.etcd"


def link_other_name(name: str) -> None:
    """Make a restored directory available as both ``NAME.etcd`` and ``NAME.zetcd``, if the file system has links."""
    for link, target in (("zetcd", "etcd"), ("etcd", "zetcd")):
        with suppress(OSError):
            Path(f"{name}.{link}").symlink_to(Path(f"{name}.{target}").name)


@contextmanager
def replacing_link(config: Config) -> Iterator[None]:
    """Let a restore replace a dangling link from `link_other_name`. If the restore fails, the link stays."""
    path = Path(config.data_dir)
    target = path.readlink() if _is_link_to_etcd_dir(path) and not exists(path) else None
    if target:
        path.unlink()
    try:
        yield
    finally:
        if target and not lexists(path):
            path.symlink_to(target)


def member_of(options: dict[str, object]) -> Config:
    """Build the member's configuration from the command-line options."""
    name = str(options["name"])
    data_dir = options["data_dir"]
    if data_dir is None:
        data_dir = f"{name}.zetcd"
        other = Path(f"{name}.etcd")
        if is_dir(other) and any(other.iterdir()):
            raise DataDirMismatch(
                f"{other} already contains data, so the zetcd etcd command would use that directory instead of "
                f"{data_dir}; move the existing directory elsewhere, or pass another --data-dir"
            )
    config = bootstrap_config_from_table(
        {
            "name": name,
            "data-dir": str(data_dir),
            "wal-dir": str(options["wal_dir"] or ""),
            "initial-advertise-peer-urls": str(options["initial_advertise_peer_urls"]),
            "initial-cluster": str(options["initial_cluster"]),
        }
    )
    # A configuration refuses an empty token, but etcdutl derives the ids from it as from any other.
    return replace(
        config,
        initial_cluster_token=str(options["initial_cluster_token"]),
        unlisted_command="" if options["initial_cluster"] else running_command(_OF_MEMBER),
    )


def running_command(without: tuple[str, ...] = ()) -> str:
    """Return the running command for a shell in any directory, except for the parameters in ``without``."""
    context = click.get_current_context()
    words = context.command_path.split()
    for each in context.command.params:
        name = str(each.name)
        value = context.params.get(name)
        if (
            name in without
            or value is None
            or context.get_parameter_source(name) is not ParameterSource.COMMANDLINE
        ):
            continue
        if isinstance(value, Path) or (name == "url" and "://" not in value):
            value = Path(value).absolute()
        if isinstance(each, click.Argument):
            words.append(str(value))
        elif value is not False:
            words.append(each.opts[-1] if value is True else f"{each.opts[-1]}={value}")
    return shlex.join(words)


def start_instructions(config: Config) -> str:
    """Return instructions for starting the restored member with etcd flags or a zetcd configuration file."""
    settings = {"name": config.name, "data-dir": config.data_dir}
    if Path(config.wal_dir).parent != Path(config.data_dir):
        settings["wal-dir"] = config.wal_dir
    if config.initial_cluster_token != DEFAULT_TOKEN:
        settings["initial-cluster-token"] = config.initial_cluster_token
    flags = shlex.join(word for key, value in settings.items() for word in (f"--{key}", value))
    if is_in_etcd_image():
        directory = Path(config.data_dir)
        if (
            directory.name == IMPORTED
            and is_superseded(directory.parent)
            and "wal-dir" not in settings
        ):
            return "To start the member, start its service unchanged\n"
        return f"To start the member, start its service, whose settings must match: {flags}\n"
    lines = ", ".join(f"{key} = {format_value(value)}" for key, value in settings.items())
    return (
        f"To start the member, add its URL flags to the following command: zetcd etcd {flags}\nTo use a "
        f"configuration file instead, run zetcd supervise FILE, where FILE sets {lines}\n"
    )
