"""Provides the names with which 0.5.0 set up the archiver, for programs that still import them."""

from __future__ import annotations

from typing import Final

from zetcd.config.installation import CREDENTIALS_NAME
from zetcd.setup import rotate, units
from zetcd.setup.host import Host
from zetcd.setup.secret import ArchiveAccess

ARCHIVE_VARIABLES: Final = CREDENTIALS_NAME


def change_archive_credentials(host: Host) -> None:
    """Verify the archive credentials in the current environment, then configure the archiver to use them."""
    rotate.change_archive(host, only_credentials=True)


def archiver_arguments(host: Host, access: ArchiveAccess) -> tuple[str, ...]:
    """Return the archiver's command-line arguments, with the default retention."""
    target = ("--to", access.url, "--recipient", access.recipient)
    return ("backup", "run", str(host.config_file), *target, *units.RETENTION.split())
