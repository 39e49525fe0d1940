"""Runs clients that write continuously, and records the outcome of each write."""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import time
from collections.abc import Iterator
from typing import Final

from tests.lifecycle.world import World
from tests.rig.background import Background
from zetcd.errors import ZetcdError

PREFIX: Final = b"app/"
#: The prefix of every value. It must never appear in plaintext on any disk.
SECRET: Final = b"secret value of "
#: Delay between a client's writes, so that the load does not starve the members.
_PAUSE_SECONDS: Final = 0.2
_CLIENTS: Final = 2

#: Maps each key to its value and revision.
Contents = dict[bytes, tuple[bytes, int]]


def value_of(key: bytes) -> bytes:
    return SECRET + key + hashlib.sha256(key).hexdigest().encode() * 30


class Record:
    """A record of all writes. Each key is written once, so keys and revisions describe the whole history."""

    def __init__(self) -> None:
        #: The revision of each acknowledged key.
        self.acknowledged: dict[bytes, int] = {}
        #: Keys that were sent but not acknowledged.
        self.unknown: set[bytes] = set()
        #: The monotonic time since which the members have had the current history.
        self.history_began = 0.0

    def go_back(self, revision: int) -> None:
        """Record that a new history starts at ``revision``. Later writes are rolled back and must not reappear."""
        self.acknowledged = {key: at for key, at in self.acknowledged.items() if at <= revision}
        self.history_began = time.monotonic()

    def lost_in(self, found: Contents, revision: int) -> list[str]:
        """Return the acknowledged writes up to ``revision`` that are missing or different in ``found``."""
        return [
            f"{key!r} of revision {at} is {f'at {found[key][1]}' if key in found else 'lost'}"
            for key, at in self.acknowledged.copy().items()
            if at <= revision and found.get(key) != (value_of(key), at)
        ]

    def strangers_in(self, found: Contents) -> list[str]:
        """Return the keys that were not written in the current history."""
        # The order of the copies matters, because a key is added to the acknowledged keys before it is removed from the
        # unknown keys.
        written = self.unknown.copy() | self.acknowledged.copy().keys()
        return [f"{key!r} is of another history" for key in found if key not in written]


class Writers(Background):
    """Threads that write through the members."""

    def __init__(self, world: World) -> None:
        super().__init__(_CLIENTS)
        self.record = Record()
        self._world = world
        self._numbers = itertools.count()

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """Pause writing for the duration of the block, so that each write belongs to exactly one history."""
        self.stop()
        yield
        self.start()

    def wait_writes(self, count: int = 5) -> None:
        wanted = len(self.record.acknowledged) + count
        self._world.wait(lambda: len(self.record.acknowledged) >= wanted, "writes are acknowledged")

    def put(self, client) -> int:
        """Write one new key and return its revision."""
        key = b"%s%06d" % (PREFIX, next(self._numbers))
        self.record.unknown.add(key)
        revision = client.put(key, value_of(key)).header.revision
        self.record.acknowledged[key] = revision
        self.record.unknown.discard(key)
        return revision

    def work(self, first: int) -> None:
        """Write to each member in turn, moving to the next one after an error or a fixed number of writes."""
        for turn in itertools.count(first):
            members = list(self._world.members)
            member = members[turn % len(members)]
            with (
                contextlib.suppress(ZetcdError),
                self._world.client([member], "app", self._world.short_timeout) as client,
            ):
                for _ in range(30):
                    if not self.continues(_PAUSE_SECONDS):
                        return
                    self.put(client)
