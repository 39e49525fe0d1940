"""Recognizes a member that ``zetcd init`` or ``zetcd join`` set up, and reads which archive it should write to.

The member's user cannot read ``join.secret``, so the setup commands derive ``archive-target.env`` from it.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.environment_file import Assignment, assignments
from zetcd.common.presence import exists
from zetcd.common.saved_text import plain_text
from zetcd.config.loading import read_saved
from zetcd.config.tree import Config

#: The environment file that contains the object store credentials. Only root can read it.
CREDENTIALS_NAME: Final = "archive.env"
#: The environment file that contains the archive's URL and public key.
TARGET_NAME: Final = "archive-target.env"
URL_VARIABLE: Final = "ZETCD_ARCHIVE"
RECIPIENT_VARIABLE: Final = "ZETCD_ARCHIVE_RECIPIENT"
_TARGET_VARIABLES: Final = (URL_VARIABLE, RECIPIENT_VARIABLE)
#: The folder in the archive that holds the cluster's encrypted keys.
KEYS_FOLDER: Final = "setup/"
#: The suffix of the note that a moved archive leaves in that folder. The note contains the new URL, encrypted.
MOVED_SUFFIX: Final = ".moved"


class ArchiveTarget(NamedTuple):
    """The archive that a restore will read, and the public key that matches the recovery file."""

    url: str
    recipient: str


def setup_directory(config: Config) -> Path | None:
    """Return the directory that ``init`` or ``join`` wrote, or None if the member was set up in another way."""
    directory = Path(config.encryption_key_file).parent
    try:
        is_set_up = config.encryption_key_file and exists(directory / CREDENTIALS_NAME)
    except OSError:
        return None
    return directory if is_set_up else None


def comment_warnings(text: str, file: Path) -> list[str]:
    """Return a warning for each value in an environment file that a comment seems to follow.

    Such a value is not shortened, because a password may contain ``#``.
    """
    commented = r"""(?m)^[ \t]*(\w+) *=(?> *"(?:\\.|[^"\\])*"| *'[^']*'|).*[ \t]#"""
    return [
        f"{name} in {file} seems to end with a comment, which systemd takes as part of the value. Move the "
        "comment to its own line, or put the whole value in quotes"
        for name in re.findall(commented, text)
    ]


def archive_target(
    directory: Path, warn: Callable[[str], object] = lambda _: None
) -> ArchiveTarget | None:
    """Return the archive's target, or None if it was never recorded or, as ``warn`` is told, cannot be read."""
    file = directory / TARGET_NAME
    try:
        text = plain_text(read_saved(file), file)
        found = {each.name: each for each in assignments(text, "ZETCD_") if each.is_portable}
        return ArchiveTarget(*(_value(text, found, name) for name in _TARGET_VARIABLES))
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        warn(f"cannot read {file}: {error}")
        return None


def _value(text: str, found: dict[str, Assignment], name: str) -> str:
    """Return a variable's value without the comment that follows it, as a shell reads it."""
    each = found.get(name)
    if each is None:
        raise ValueError(f"no line begins with {name}=")
    is_comment = each.rest.startswith("#") and text[each.end] in " \t"
    if each.bare.startswith(("'", '"')) or (each.rest and not is_comment):
        raise ValueError(f"the value of {name} has a stray quote")
    return re.split(r"[ \t]+#", each.bare)[0] or each.value
