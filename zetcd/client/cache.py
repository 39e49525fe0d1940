"""A local cache of all keys under a prefix, kept up to date automatically.

The cache lists the prefix and then watches it for as long as the connection stays open. After reconnecting, it lists
the prefix again instead of resuming the watch. A cluster restored from a backup can reuse both its id and its revision
numbers, so a resumed watch would not detect the restore.

Invariant: readers always see the keys as of a single revision, and never see a partially applied transaction.
"""

# Made from async_cache.py by tools/synchronous.py: change that file.

from __future__ import annotations

import contextlib
import itertools
import random
import threading
from collections.abc import Callable, Container, ItemsView, Iterable, Iterator, Mapping, ValuesView
from typing import TYPE_CHECKING, Final, Self, overload

from zetcd.client.arguments import as_bytes, check_function
from zetcd.client.background import Background
from zetcd.client.connection import Connection, backoff_delay
from zetcd.client.log import FailureLog, logger, logging_failure
from zetcd.client.requests import prefix_range
from zetcd.common.scalars import Revision
from zetcd.errors import KeyHidden, NotConnected, ZetcdError
from zetcd.messages.kv import EventType
from zetcd.messages.watch import WatchResponse

if TYPE_CHECKING:
    from zetcd.client.calls import Calls
    from zetcd.client.watch import Watch

#: Receives the new value of each key that has changed, or None if the key was deleted.
type OnChange = Callable[[dict[bytes, bytes | None]], object]

#: The number of keys to fetch per request. With pagination, the same timeout works regardless of how many keys are
#: under the prefix.
PAGE_KEYS: Final = 2_000
#: How often an idle cache checks whether it has been closed or the client's connection has changed.
_CHECK_SECONDS: Final = 0.25


class _AcceptsText(Container[bytes | str]):
    """Tells type checkers that ``in`` accepts text, although the keys are bytes."""


class PrefixCache(_AcceptsText, Mapping[bytes, bytes]):
    """A read-only mapping returned by `Client.cache_prefix`. Its keys include the prefix."""

    def __init__(
        self,
        client: Calls,
        prefix: bytes | str,
        timeout: float | None,
        on_change: OnChange | None = None,
    ) -> None:
        if on_change is not None:
            check_function("on_change", on_change)
        self._on_change = on_change
        #: For each key that was written since ``on_change`` last ran, the value that it had then.
        self._untold: dict[bytes, bytes | None] = {}
        self._client = client
        self._prefix = as_bytes("prefix", prefix)
        self._timeout = timeout
        self._mutex = threading.RLock()
        self._values: dict[bytes, bytes] = {}
        self._revision: Revision = 0
        #: The watch response currently being applied. If the process forks partway through, the child reapplies it.
        self._applying: WatchResponse | None = None
        #: The watch that delivers changes made since the prefix was last listed.
        self._watch: Watch | None = None
        #: The connection that was used to list the prefix and open the watch.
        self._connection: Connection | None = None
        self._background = Background(
            f"the cache for {self._prefix!r}", self._keep_current, self._end_watch
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getitem__(self, key: bytes | str) -> bytes:
        with self._locked():
            return self._values[as_bytes("key", key)]

    def __len__(self) -> int:
        with self._locked():
            return len(self._values)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.copy())

    @overload
    def get(self, key: bytes | str, /) -> bytes | None: ...

    @overload
    def get[T](self, key: bytes | str, /, default: T) -> bytes | T: ...

    def get[T](self, key: bytes | str, /, default: T | None = None) -> bytes | T | None:
        """Return the value of a key, or ``default`` if it does not exist."""
        with self._locked():
            return self._values.get(as_bytes("key", key), default)

    def copy(self) -> dict[bytes, bytes]:
        """Return a dictionary containing all keys and values as of a single revision."""
        with self._locked():
            return self._values.copy()

    def items(self) -> ItemsView[bytes, bytes]:
        """Return a snapshot of the cached key-value pairs. See `copy`."""
        return self.copy().items()

    def values(self) -> ValuesView[bytes]:
        """Return a snapshot of the cached values. See `copy`."""
        return self.copy().values()

    @property
    def revision(self) -> Revision:
        """The revision of the cached data. It only decreases if the cluster is restored from a backup."""
        with self._locked():
            return self._revision

    @property
    def is_connected(self) -> bool:
        """Whether the cache is receiving updates. While disconnected, it serves the last known values."""
        with self._locked():
            return self._watch is not None and self._is_on_connection()

    def close(self) -> None:
        """Stop updating the cache. The cached values remain readable."""
        self._background.is_stopped = True
        try:
            self._end_watch()  # This wakes the loop.
            self._background.stop()
        finally:
            self._end_watch()

    def _locked(self) -> threading.RLock:
        if self._background.owner.is_parent:
            self._background.restart_in_child(self._reset_after_fork)
        return self._mutex

    def _reset_after_fork(self) -> None:
        """Refresh the cache before the first read in a forked child, since it may be long out of date."""
        self._mutex = threading.RLock()
        self._watch = None
        if self._applying is not None:
            self._apply(self._applying)
        if self._should_run():
            with contextlib.suppress(ZetcdError):
                self._connect()

    def _open(self) -> Self:
        for attempts in itertools.count():
            try:
                self._connect()
                break
            except KeyHidden as error:  # The member has held the request for most of its timeout.
                if not attempts:
                    logger().warning("the cache of %r waits: %s", self._prefix, error)
        self._tell()
        self._background.start()
        return self

    def _should_run(self) -> bool:
        return not self._background.is_stopped and not self._client.is_closed

    def _is_on_connection(self) -> bool:
        connection = self._client._session.connection
        return self._should_run() and connection is not None and connection is self._connection

    def _keep_current(self) -> None:
        options, failures, rng = self._client.options, 0, random.Random()  # noqa: S311 - jitter
        log = FailureLog(f"the cache of {self._prefix!r}")
        while self._should_run():
            try:
                watch = self._watch or self._connect()
                failures = 0
                log.reset()
                self._follow(watch)
            except Exception as error:  # noqa: BLE001 - any cause may pass
                if self._should_run():
                    log.record(error)
                failures += 1
            finally:
                self._end_watch()
            self._tell()
            self._background.pause(
                backoff_delay(rng, options.reconnect_pause, options.reconnect_pause_max, failures)
            )

    def _connect(self) -> Watch:
        """List the keys under the prefix, and return a watch for all subsequent changes."""
        values, revision = self._list()
        with self._mutex:
            self._note(self._values, values)
            self._values = values
            self._revision = revision
        self._watch = watch = self._client.watch_prefix(
            self._prefix,
            start_revision=revision + 1,
            need_leader=True,
            timeout=self._timeout,
        )
        return watch

    def _list(self) -> tuple[dict[bytes, bytes], Revision]:
        client, timeout = self._client, self._timeout
        start, end = prefix_range(self._prefix)
        page = client.range(start, end, limit=PAGE_KEYS, timeout=timeout)
        self._connection = client._session.connection
        revision = page.header.revision
        values = {each.key: each.value for each in page.kvs}
        while page.more:
            start = page.kvs[-1].key + b"\0"
            page = client.range(start, end, limit=PAGE_KEYS, revision=revision, timeout=timeout)
            if not self._is_on_connection():
                raise NotConnected("the connection was lost while listing the prefix")
            values.update((each.key, each.value) for each in page.kvs)
        return values, revision

    def _follow(self, watch: Watch) -> None:
        while True:
            self._tell()
            response = watch.next(_CHECK_SECONDS)
            if not self._is_on_connection():
                return
            if response is not None:
                self._apply(response)

    def _apply(self, response: WatchResponse) -> None:
        with self._mutex:
            self._applying = response
            self._note(event.kv.key for event in response.events)
            for event in response.events:
                if event.type is EventType.PUT:
                    self._values[event.kv.key] = event.kv.value
                else:
                    self._values.pop(event.kv.key, None)
            self._revision = max(self._revision, response.header.revision)
            self._applying = None

    def _note(self, *keys: Iterable[bytes]) -> None:
        """Remember the values of keys that are about to be written."""
        if self._on_change is not None:
            for key in itertools.chain(*keys):
                self._untold.setdefault(key, self._values.get(key))

    def _tell(self) -> None:
        """Report the values that differ. Only the caller modifies the cache, and readers need not wait for it."""
        untold, self._untold = self._untold, {}
        get = self._values.get
        changes = {key: get(key) for key, before in untold.items() if get(key) != before}
        if changes and self._on_change is not None and self._should_run():
            try:
                self._on_change(changes)
            except Exception:  # noqa: BLE001 - the application's mistake must not end the updates
                logger().exception("on_change of the cache of %r failed", self._prefix)

    def _end_watch(self) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            with logging_failure("reconnect"):  # Closing a watch also services the connection.
                watch.close()


__all__ = ["PrefixCache"]
