"""Writes a standby member's configuration and credentials.

Key files are copied if the member cannot read the originals.
"""

from __future__ import annotations

import tomllib
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from zetcd.common.presence import exists
from zetcd.config import load_config
from zetcd.config.loading import read_text
from zetcd.errors import ExitCode
from zetcd.setup import install
from zetcd.setup.credentials import environment_text
from zetcd.setup.host import FileMode, Host
from zetcd.setup.member_config import config_text, edited_config
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.standby.layout import Layout
from zetcd.standby import variables
from zetcd.standby.local_etcd import Table, with_files
from zetcd.standby.source import SourceOptions

_LAYOUT_FILE: Final = "etcd.json"
_HEAD: Final = "# Generated from etcd's settings. You can edit this file; restart the member to apply your changes."


def saved_layout(host: Host) -> Layout | None:
    """Return the layout saved by a previous run, if any.

    Raise `SetupError` if the machine was set up by some other means.
    """
    file = host.directory / _LAYOUT_FILE
    if not exists(file):
        if exists(host.config_file):
            text = f"{host.config_file} was not created by this command and will not be overwritten; move it aside"
            raise SetupError(text, ExitCode.CONFIG)
        return None
    try:
        return msgspec.json.decode(file.read_bytes(), type=Layout)
    except msgspec.DecodeError as error:
        raise SetupError(f"{file} is damaged: {error}", ExitCode.CONFIG) from None


def write_layout(host: Host, layout: Layout) -> None:
    """Save the URLs that etcd listened on before the migration."""
    host.write(host.directory / _LAYOUT_FILE, msgspec.json.encode(layout) + b"\n", FileMode.MEMBER)


def read_settings(host: Host) -> Table:
    """Return the settings in ``config.toml``, or raise `ConfigError` if they are invalid."""
    load_config(host.config_file)
    return tomllib.loads(read_text(host.config_file))


def settings_text(settings: Table) -> str:
    """Render ``settings`` as the contents of ``config.toml``."""
    return config_text(settings, _HEAD)


def write_settings(host: Host, settings: Table) -> None:
    """Create ``config.toml``, or change the settings in it that differ."""
    if not exists(host.config_file):
        host.write(host.config_file, settings_text(settings), FileMode.MEMBER)
    elif read_settings(host) != settings:
        text = edited_config(read_text(host.config_file), settings)
        host.write(host.config_file, text, FileMode.MEMBER)


def with_readable_files(host: Host, settings: Table) -> Table:
    """Return ``settings`` with paths that the member can read, refreshing any files that had to be copied."""
    return with_files(settings, partial(_readable, host))


def write_credentials(host: Host, options: SourceOptions) -> bool:
    """Write the credentials that the replicator uses to log in to etcd, and return whether they changed."""
    given = options.tls
    paths = _readable(host, {"client-ca": given.ca_file})
    paths |= _readable(host, {"client-cert": given.cert_file, "client-key": given.key_file})
    ca_file, cert_file, key_file = paths.values()
    tls = replace(given, ca_file=ca_file, cert_file=cert_file, key_file=key_file)
    text = environment_text(variables.from_options(replace(options, tls=tls)))
    return host.write(host.directory / variables.FILE_NAME, text, FileMode.MEMBER)


def _readable(host: Host, paths: dict[str, str]) -> dict[str, str]:
    """Return paths at which the member can read the given files.

    The original files are used if possible, so that the member picks up certificate renewals and revocations.
    Otherwise, all of the files are copied.
    """
    if all(_is_usable(host, Path(each)) for each in paths.values() if each):
        return paths
    copies = {name: host.directory / f"etcd-{name}" for name in paths}
    for name, copy in copies.items():
        if host.write(copy, Path(paths[name]).read_bytes(), FileMode.MEMBER):
            print_line(
                f"    copied from {paths[name]}; at each renewal, update both the original and the copy"
            )
    return {name: str(copy) for name, copy in copies.items()}


def _is_usable(host: Host, path: Path) -> bool:
    # These paths disappear when etcd stops.
    if any(map(path.is_relative_to, ("/proc", "/run/credentials"))):
        return False
    is_hidden = host.is_system and any(map(install.is_hidden, (path, path.resolve())))
    return not is_hidden and host.can_member_run("test", "-r", str(path))
