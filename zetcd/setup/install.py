"""Implements the steps shared by ``init`` and ``join``.

These steps plan the configuration, write the files and start the services.
"""

from __future__ import annotations

import os
import secrets
import shlex
import shutil
import socket
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.stores.directory import ROOT_SQUASH_ADVICE
from zetcd.common.presence import exists, is_dir, matching
from zetcd.common.saved_text import decode_text
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.installation import KEYS_FOLDER
from zetcd.errors import ExitCode
from zetcd.health.words import mebibytes
from zetcd.runtime.files.runtime_directory import UNFINISHED_NAME
from zetcd.setup import archiving, checks, member_config, units
from zetcd.setup.credentials import write_credentials
from zetcd.setup.host import USER, FileMode, Host, program
from zetcd.setup.member_config import MemberAddress
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ArchiveAccess, ClusterSecret, read_secret
from zetcd.supervision.status_query import query_status

#: If a directory contains any of these files but no ``join.secret``, the member was installed manually.
_OWN_FILES: Final = (
    "config.toml", "disk.keys", "archive*.env", "root.*", "members.*", "token.*", "peer*", "server.*", "ca.*",
)  # fmt: skip
#: Directories that the systemd units make inaccessible to the services.
_HIDDEN: Final = ("/root", "/home", "/tmp", "/var/tmp")  # noqa: S108 - nothing is written there
_PYTHON_ADVICE: Final = (
    f"install a Python that every user can read outside {', '.join(_HIDDEN)}, run "
    "`/usr/local/bin/python3.15 -m venv --clear /opt/zetcd`, and install zetcd there again. "
    'See "Install Python" in: zetcd manual setup'
)


class InstallPlan(NamedTuple):
    """A member's configuration, both parsed and as the text of ``config.toml``."""

    config: Config
    text: str


def saved_secret(host: Host) -> ClusterSecret | None:
    """Return the secret saved by a previous run, if any.

    Raise `SetupError` if the machine was set up by some other means.
    """
    if exists(host.secret_file):
        return archiving.with_edits(host, read_secret(host.secret_file))
    present = [path for pattern in _OWN_FILES for path in matching(host.directory, pattern)]
    if present:
        text = f"{present[0]} was not created by zetcd init or zetcd join and will not be overwritten; move it aside"
        raise SetupError(text, ExitCode.CONFIG)
    return None


def plan(
    host: Host,
    given: MemberAddress,
    join: Sequence[str] = (),
    shared: Mapping[str, str] | None = None,
) -> InstallPlan:
    """Return the machine's existing configuration, or generate a new one if there is none.

    ``shared`` contains the settings of an existing member, as `changed_settings` returns them.
    """
    if exists(host.config_file):
        config = load_config(host.config_file)
        present = member_config.member_address_of(config)
        for field, wanted, value in zip(MemberAddress._fields, given, present, strict=True):
            if wanted and wanted != value:
                text = (
                    f"--{field} {wanted!r} conflicts with the value {value!r} in {host.config_file}; the "
                    "existing file will not be overwritten"
                )
                raise SetupError(text, ExitCode.CONFIG)
        return InstallPlan(config, decode_text(host.config_file.read_bytes(), host.config_file))
    name = given.name or socket.gethostname().partition(".")[0]
    member_config.check_name("--name", name)
    address = given.address or checks.default_address()
    place = MemberAddress(name, address, given.port or member_config.CLIENT_PORT)
    listen = member_config.listen_address(checks.own_address(address))
    settings = member_config.settings_of(host, place, listen, join)
    settings = member_config.with_shared(settings, shared or {})
    return InstallPlan(config_from_table(settings), member_config.config_text(settings))


def data_files(config: Config) -> list[Path]:
    """List the contents of the data directory, excluding ``lost+found``."""
    directory = Path(config.data_dir)
    files = directory.iterdir() if is_dir(directory) else ()
    return [each for each in files if each.name != "lost+found"]


def require_no_data(config: Config) -> None:
    """Raise `SetupError` if the data directory is not empty."""
    if data_files(config):
        text = f"{config.data_dir} is not empty and will not be overwritten; move it aside"
        raise SetupError(text, ExitCode.DATA_DIR)


def discard_unfinished(config: Config) -> None:
    """Remove any incomplete data left by an interrupted run.

    The data cannot be in use, because a member refuses to start while the marker file exists.
    """
    marker = Path(config.data_dir, UNFINISHED_NAME)
    if exists(marker):
        for each in sorted(data_files(config), key=lambda path: path == marker):
            if is_dir(each):
                shutil.rmtree(each)
            else:
                each.unlink()


def is_hidden(path: Path) -> bool:
    """Return whether the systemd units make a path inaccessible to the services."""
    return any(map(path.is_relative_to, _HIDDEN))


def prepare_user(host: Host, access: ArchiveAccess | None = None) -> None:
    """Create the system user, and check that it can run zetcd and write to the archive."""
    if not host.is_system:
        return
    directory = access.directory if access else None
    variables = access.variables if access else {}
    # These are files such as AWS_CA_BUNDLE, which the archiver reads.
    files = [Path(each) for each in variables.values() if each.startswith("/")]
    for path in filter(None, (Path(program()[0]), directory, *filter(os.path.exists, files))):
        if is_hidden(path):
            text = f"the zetcd services cannot access {path}; choose a location outside {', '.join(_HIDDEN)}"
            raise SetupError(text, ExitCode.CONFIG)
    # A virtual environment only links to its Python, so it can be visible while its Python is not.
    python = Path(sys.base_prefix)
    if hidden := next(filter(is_hidden, (python, python.resolve())), None):
        text = f"the zetcd services cannot access the Python in {hidden}; {_PYTHON_ADVICE}"
        raise SetupError(text, ExitCode.CONFIG)
    # Ownership on a shared file system is based on numeric uids, so reuse the uid that owns the archive directory.
    host.make_user(directory.stat().st_uid if directory else 0)
    if not host.can_member_run(*program(), "--version"):
        text = f"user {USER} cannot run {program()[0]} or its Python in {python}; {_PYTHON_ADVICE}"
        raise SetupError(text)
    if directory is not None:
        _prepare_archive_directory(host, directory)


def _prepare_archive_directory(host: Host, directory: Path) -> None:
    """Give an empty archive directory to the system user, and check that this user can write to it."""
    if os.statvfs(directory).f_flag & os.ST_RDONLY:
        raise SetupError(
            f"the archive {directory} is on a read-only file system; mount it read-write"
        )
    for parent in reversed(directory.resolve().parents):
        if not host.can_member_run("test", "-x", str(parent)):
            raise SetupError(
                f"user {USER} cannot reach {directory}, because it cannot enter {parent}; choose another location, "
                f"or run: chmod o+x {shlex.quote(str(parent))}"
            )
    if all(each.name == "lost+found" for each in directory.iterdir()):
        # A network file system may refuse. The checks below then say what to change.
        with suppress(PermissionError):
            host.chown_to_member(directory)
    if not host.can_member_run("test", "-w", str(directory)):
        raise SetupError(
            f"user {USER} cannot write to {directory}; make that user the directory's owner, and ensure that the "
            "user has the same uid on all machines"
        )
    if not host.is_dry_run and not exists(directory / KEYS_FOLDER):
        _require_root_access(host, directory)


def _require_root_access(host: Host, directory: Path) -> None:
    """Raise `SetupError` unless root, who restores the archive, can read what the system user writes there."""
    probe = directory / f"access-check-{secrets.token_hex(8)}"
    if not host.can_member_run("mkdir", "-m", "700", str(probe)):
        return
    try:
        list(probe.iterdir())
    except PermissionError:
        text = f"an archive in {directory} could not be restored: {ROOT_SQUASH_ADVICE}"
        raise SetupError(text, ExitCode.CONFIG) from None
    finally:
        host.can_member_run("rmdir", str(probe))


def write_files(host: Host, secret: ClusterSecret, planned: InstallPlan) -> None:
    """Write the cluster secret, followed by all of the files derived from it."""
    secret.save(host)
    host.create(host.config_file, planned.text, FileMode.MEMBER)
    write_credentials(host, secret, planned.config, time.time())
    archiving.write_variables(host, secret.archive)


def start(host: Host, secret: ClusterSecret) -> None:
    """Start the member, the archiver and the certificate renewal timer.

    With ``--dir``, print the commands for running them manually instead.
    """
    if host.is_system:
        host.open_state_directory()
        archiving.install_unit(host, secret.archive.recipient)
        host.install_units(units.units_of(host))
        if not host.is_dry_run:
            archiving.restart(host, load_config(host.config_file))
        host.run("systemctl", "start", "zetcd", "zetcd-archive", "zetcd-renew.timer")
        return
    archiving.write_retention(host, units.RETENTION)
    archiver = units.archiver_script(host)
    print_line(
        "\nStart the member and its archiver, and leave them running. The verdict warns until there is a backup:\n"
        f"  zetcd supervise {shlex.quote(str(host.config_file))}\n  {archiver}\n"
        f"Renew the certificates once a day and before starting the member:\n  {host.command('renew')}\n"
        "To use zetcdctl, load the administrator's credentials into your shell:\n"
        f"  set -a; . {shlex.quote(str(host.directory / 'root.env'))}; set +a"
    )


def print_memory_budget(config: Config) -> None:
    """Print how large a store stays in memory. Only a running member knows, because its limits may differ from ours."""
    status = query_status(config).status
    if status and status.states.apply and (budget := status.states.apply.memory_budget_bytes):
        print_line(
            f"On this machine, a store of up to {mebibytes(budget)} stays in memory, and a larger one moves to disk. "
            'See "The budget" in: zetcd manual operations'
        )
