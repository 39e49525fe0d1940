"""Chooses who makes the calls of a turn: the extension if it can be loaded, else pyzmq."""

from __future__ import annotations

import os
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Final

from zetcd.runtime.sockets import pyzmq_calls


def _extension() -> ModuleType | None:
    if os.environ.get("ZETCD_EXTENSION") == "0":
        return None
    try:
        return import_module("zetcd.runtime.sockets._libzmq")
    except ImportError:
        # It was not built, or this pyzmq hides the functions of its libzmq.
        return None


EXTENSION: Final = _extension()

if TYPE_CHECKING:
    _chosen = pyzmq_calls
else:
    _chosen = EXTENSION or pyzmq_calls

receive: Final = _chosen.receive
receive_routed: Final = _chosen.receive_routed
wait: Final = _chosen.wait
send: Final = _chosen.send
send_routed: Final = _chosen.send_routed
