"""Keeps members that were restored without a member list from starting as separate clusters.

Such a restore makes a cluster of one. If the member's configuration then lists others, the list was probably forgotten,
and each of them would serve its own copy of the data. The restore therefore leaves its command in a file.

The file is named like a stamp's marker, so the first start removes it, also with an earlier release.
"""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from typing import Final

from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.config.rules import format_value
from zetcd.config.urls import format_initial_cluster, parse_initial_cluster
from zetcd.errors import Problem
from zetcd.runtime.files.durable import OSFileSystem

_NAME: Final = "member/stamp-of-unlisted"


def record_unlisted(data_dir: Path, command: str) -> None:
    """Record durably that ``command``, which lacks the options that describe the member, has filled ``data_dir``."""
    path = data_dir / _NAME
    path.touch(0o600)
    with path.open("wb") as file:
        file.write(os.fsencode(command))
        file.flush()
        os.fsync(file.fileno())
    OSFileSystem().sync_directory(str(path.parent))


def accept_alone(data_dir: Path) -> None:
    """Let the member start as a cluster of one, whatever its configuration lists."""
    (data_dir / _NAME).unlink(missing_ok=True)


def unlisted_problems(config: Config) -> list[Problem]:
    """Return a problem if the member was restored alone and has never started, but ``config`` names other members."""
    path = Path(config.data_dir, _NAME)
    own = config.initial_advertise_peer_urls
    is_listed = len(parse_initial_cluster(config.initial_cluster)) > 1
    if not (is_listed or set(config.join) - set(own)):
        return []
    try:
        if not exists(path):
            return []
    except PermissionError:
        # Any user may check a configuration. A member that is denied its own directory does not start.
        return []
    except OSError as error:
        why = f"cannot be read: {error.strerror}"
        return [Problem("data-dir", format_value(config.data_dir), why, "check its path and disk")]
    words = ["--data-dir", config.data_dir]
    if Path(config.wal_dir) != Path(config.data_dir, "wal"):
        words += ["--wal-dir", config.wal_dir]
    words += ["--name", config.name, "--initial-advertise-peer-urls", ",".join(own)]
    words += ["--initial-cluster-token", config.initial_cluster_token]
    command = f"{os.fsdecode(path.read_bytes())} {shlex.join(words)} --initial-cluster"
    alone = format_initial_cluster({config.name: own})
    everyone = config.initial_cluster if is_listed else f"{alone},NAME=URL,..."
    return [
        Problem(
            "initial-cluster" if is_listed else "join",
            format_value(config.initial_cluster if is_listed else config.join),
            f"names other members, but {config.data_dir} was made without --initial-cluster, so this member would "
            "start a separate cluster",
            "move the restored files aside, and repeat the command with a list. For all members, run this on each "
            f"one, with its own name, URLs and directories: {command} {shlex.quote(everyone)} ; for this member "
            f"alone, run: {command} {shlex.quote(alone)} ; or, to start alone from the files as they are, run: "
            f"{shlex.join(['rm', str(path)])}",
        )
    ]
