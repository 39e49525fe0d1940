"""What becomes of a store that fails: the next apply does not believe a damaged file.

Log and checkpoints have everything that the file has, so a member with a damaged one recovers.
"""

from __future__ import annotations

import signal
from pathlib import Path
from typing import Final

import lmdb
import structlog

from zetcd.config import Config
from zetcd.errors import ExitCode
from zetcd.messages.node import ActorRole
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.failures import disk_failure, is_damage

#: The actors that have no part of the store in memory.
_WITHOUT_STORE: Final = frozenset(
    {ActorRole.RAFT, ActorRole.WAL, ActorRole.PEER_TLS, ActorRole.PASSWORD, ActorRole.AUDIT}
)
#: How processes die of pages that are not there, or hold something else.
_SIGNALS: Final = frozenset({signal.SIGBUS, signal.SIGSEGV, signal.SIGABRT})


def store_failed(config: Config, error: lmdb.Error) -> ExitCode:
    """Log why an actor cannot continue with its store, and return the exit code of its process."""
    log = structlog.get_logger()
    failure = disk_failure(error, Path(config.store_dir()) / "data.mdb")
    if failure is not None:
        log.error("actor stopped", error=failure.text, detail=str(failure))
        return failure.exit_code
    log.error("actor stopped: the store must be opened again", error=str(error))
    if is_damage(error):
        distrust_store(config, str(error))
    return ExitCode.FAILED


def note_death(config: Config, role: ActorRole, exit_code: int) -> None:
    """Distrust the store if an actor died as processes do that read a damaged file."""
    if (role, -exit_code) == (ActorRole.GATEWAY, signal.SIGABRT):
        # A native client can make libzmq do that, and must not cost the member its store each time.
        return
    if -exit_code in _SIGNALS and role not in _WITHOUT_STORE:
        distrust_store(config, f"{role.name.lower()} died of {signal.Signals(-exit_code).name}")


def distrust_store(config: Config, reason: str) -> None:
    """Let the next apply rebuild the store from checkpoint and log."""
    log = structlog.get_logger()
    try:
        lmdb_trust.distrust(Path(config.store_dir()))
    except OSError as error:
        log.error("the store may be damaged, and could not be marked as damaged", error=str(error))
    else:
        log.error(
            "the store may be damaged: it will be rebuilt from a checkpoint and the log",
            reason=reason,
        )
