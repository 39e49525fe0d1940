"""Enables authentication before a member opens its client ports.

The member first runs with only its peer port and a private socket, until it rejects an anonymous read. This happens at
every start, because a restore or an administrator may have disabled authentication since the last one.
"""

from __future__ import annotations

import os
import signal
import sys
import tempfile
import time
from contextlib import suppress
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path
from typing import Final

import structlog

from zetcd.client import Client
from zetcd.commands.etcd.running import run_member
from zetcd.commands.etcd.settings import Settings
from zetcd.config import Config
from zetcd.errors import PasswordTooLong, PasswordTooShort, RoleAlreadyExist, UserEmpty, ZetcdError
from zetcd.runtime.processes.process import die_with_parent

#: Containers have this directory even if their root file system is read-only.
_WRITABLE: Final = "/dev/shm"  # noqa: S108 - holds a private subdirectory
_PAUSE_SECONDS: Final = 0.1


def require_password(config: Config, settings: Settings, password: str) -> None:
    """Return once the member's store has authentication enabled. If the member stops first, exit the process.

    If authentication is already enabled, root keeps its password.
    """
    log = structlog.get_logger()
    log.info("the client ports stay closed until authentication is enabled")
    with tempfile.TemporaryDirectory(dir=_WRITABLE) as directory:
        socket = Path(directory, "client")
        member = get_context("fork").Process(
            target=_run_privately, args=(config, settings, f"ipc://{socket}", os.getpid())
        )
        member.start()
        try:
            # From now on, SIGTERM has to stop the member cleanly.
            signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
            while not (socket.exists() and _is_enabled(f"ipc://{socket}", password)):
                member.join(_PAUSE_SECONDS)
                if member.exitcode is not None:
                    sys.exit(1 if member.exitcode else 0)
        finally:
            member.terminate()
            member.join()
    if member.exitcode not in (0, -signal.SIGTERM):
        sys.exit(1)
    log.info("authentication is enabled")


def _run_privately(config: Config, settings: Settings, url: str, parent: int) -> None:
    die_with_parent(parent)
    private = replace(
        config,
        gateway=replace(config.gateway, native_processes=1, etcd_processes=0),
        listen_native_client_urls=(url,),
        # Programs that wait for etcd's line "ready to serve client requests" must not see it yet.
        log_level="error" if config.log_level == "error" else "warn",
    )
    run_member(private, settings, os.environ | {"NOTIFY_SOCKET": ""})


def _is_enabled(url: str, password: str) -> bool:
    """Return whether the member rejects anonymous reads. If it does not, try to enable authentication."""
    try:
        with Client(url) as client:
            client.get("health", serializable=True)
            if "root" in client.user_list().users:
                client.user_change_password("root", password)
            else:
                client.user_add("root", password)
            with suppress(RoleAlreadyExist):
                client.role_add("root")
            client.user_grant_role("root", "root")
            client.auth_enable()
    except UserEmpty:
        return True
    except (PasswordTooLong, PasswordTooShort) as error:
        structlog.get_logger().error("ETCD_ROOT_PASSWORD is not valid", error=str(error))
        sys.exit(1)
    except ZetcdError as error:
        # There may be no quorum yet, or another member may be taking the same steps.
        structlog.get_logger().warning(
            "cannot confirm yet that authentication is enabled",
            error=str(error),
            mend="start the other members; the client ports stay closed without a quorum",
        )
        time.sleep(10 * _PAUSE_SECONDS)
    return False
