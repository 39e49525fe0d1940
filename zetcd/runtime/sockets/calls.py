"""Selects the C extension for socket calls if it can be loaded, and otherwise falls back to pyzmq."""

from __future__ import annotations

import os
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Final

from zetcd.runtime.sockets import pyzmq_calls


def extension(name: str) -> ModuleType | None:
    """Import one of this package's C extension modules, or return None if it is unavailable or disabled."""
    if os.environ.get("ZETCD_EXTENSION") == "0":
        return None
    try:
        return import_module(f"zetcd.runtime.sockets.{name}")
    except ImportError:
        # Either the extension was not built, or the installed pyzmq does not export libzmq's symbols.
        return None


EXTENSION: Final = extension("_libzmq")

if TYPE_CHECKING:
    _chosen = pyzmq_calls
else:
    _chosen = EXTENSION or pyzmq_calls

receive: Final = _chosen.receive
receive_routed: Final = _chosen.receive_routed
wait: Final = _chosen.wait
send: Final = _chosen.send
send_routed: Final = _chosen.send_routed
