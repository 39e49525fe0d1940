"""Prevents passwords and tokens passed to zetcdctl from appearing in the process list or in core dumps.

Programs started by zetcdctl do not inherit this protection.
"""

from __future__ import annotations

import ctypes
import sys
from collections.abc import Sequence
lazy from typing import Final

lazy from zetcd.common.process_list import show_command_line

_SECRET_FLAGS: Final = frozenset(
    {"--user", "--password", "--auth-jwt-token", "--dest-user", "--dest-password"}
)
_PROCESS_TITLE: Final = "zetcdctl (arguments hidden)"
_PR_SET_DUMPABLE: Final = 4


def hide_secrets(arguments: Sequence[str]) -> None:
    """Disable core dumps, and hide the process's command line if ``arguments`` might contain a secret."""
    if sys.platform == "linux":
        if any(map(_may_contain_secret, arguments)):
            show_command_line(_PROCESS_TITLE)
        ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(0))


def _may_contain_secret(argument: str) -> bool:
    """Return whether an argument is either the ``user`` command or a flag that takes a secret.

    The command may be abbreviated.
    """
    return argument.partition("=")[0] in _SECRET_FLAGS or argument in ("u", "us", "use", "user")
