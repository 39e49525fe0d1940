"""Keeps a client's keys usable in a process that has changed its user and can no longer read their files.

Servers such as Gunicorn create the client as root and then fork unprivileged workers. A worker opens connections of
its own, for the inherited client and for each lease session.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from weakref import WeakValueDictionary

from zetcd.errors import InvalidArgument


@dataclass
class LoadedKeys[T]:
    """The latest contents of some key files, and the id of the user who read them."""

    keys: T
    user_id: int


class KeyFiles[T]:
    """Remembers the contents of key files for as long as a client holds the result of `load`."""

    def __init__(self) -> None:
        self._loaded: WeakValueDictionary[Hashable, LoadedKeys[T]] = WeakValueDictionary()

    def load(self, files: Hashable, read: Callable[[], T]) -> LoadedKeys[T]:
        """Call ``read``, and fall back to what this process read from the same ``files`` as another user.

        Raises:
            InvalidArgument: ``read`` failed, and a change of user does not explain that.
        """
        user_id = 0
        if sys.platform != "win32":
            user_id = os.geteuid()
        try:
            keys = read()
        except InvalidArgument:
            earlier = self._loaded.get(files)
            if earlier is None or earlier.user_id == user_id:
                raise
            return earlier
        loaded = self._loaded.setdefault(files, LoadedKeys(keys, user_id))
        loaded.keys = keys
        loaded.user_id = user_id
        return loaded
