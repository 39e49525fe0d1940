"""Background load for tests: a writer that records each put's outcome and a watcher that records events."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from tests.rig.background import Background
from tests.robustness.history import Outcome
from zetcd.client import Client
from zetcd.errors import RetryClass, ZetcdError
from zetcd.messages.kv import Event, KeyValue

#: Timeout for each of a writer's puts, in seconds. It is long enough to outlast an election.
_PUT_SECONDS_MAX = 10.0


@dataclass(frozen=True, slots=True)
class PutRecord:
    """A record of one put. Records are stored in the order in which the puts were made."""

    key: bytes
    value: bytes
    outcome: Outcome
    #: The put's revision, or 0 if the put was not acknowledged.
    revision: int = 0
    error: str = ""


class Writer(Background):
    """Sequentially writes new keys named ``<prefix><number>``, from `__enter__` until `stop` is called."""

    def __init__(
        self,
        endpoints: Iterable[str],
        prefix: bytes = b"load/",
        put_seconds_max: float = _PUT_SECONDS_MAX,
    ) -> None:
        super().__init__()
        self._endpoints = list(endpoints)
        self._put_seconds_max = put_seconds_max
        self.prefix = prefix
        self.records: list[PutRecord] = []

    def work(self, _thread: int) -> None:
        with Client(self._endpoints, timeout=self._put_seconds_max) as client:
            number = 0
            while self.continues():
                key, value = self.prefix + b"%08d" % number, b"value of %d" % number
                self.records.append(_put(client, key, value))
                if number % 16 == 0:
                    self._read_back(client)
                number += 1

    def _read_back(self, client: Client) -> None:
        """Assert that a linearizable read sees the latest acknowledged put and not an older revision."""
        acknowledged = self.acknowledged
        if not acknowledged:
            return
        last = acknowledged[-1]
        try:
            response = client.get(last.key)
        except ZetcdError:
            return
        assert response.header.revision >= last.revision, (response.header, last)
        assert [kv.mod_revision for kv in response.kvs] == [last.revision], (response, last)

    # --- queries and assertions ---------------------------------------------------------------

    @property
    def acknowledged(self) -> list[PutRecord]:
        return [each for each in self.records if each.outcome is Outcome.OK]

    def wait_progress(self, count: int = 20, what: str = "writes go on") -> None:
        """Wait until ``count`` more puts have been acknowledged."""
        goal = len(self.acknowledged) + count
        self.wait(lambda: len(self.acknowledged) >= goal, what)

    def assert_kept(self, client: Client) -> None:
        """Assert that the store matches the recorded outcomes and contains no unexpected keys."""
        kept = {kv.key: kv for kv in client.get_prefix(self.prefix).kvs}
        revisions = [record.revision for record in self.acknowledged]
        assert revisions == sorted(set(revisions)), "acknowledged out of order"
        for record in self.records:
            kv = kept.pop(record.key, None)
            if record.outcome is Outcome.OK:
                assert kv is not None, f"lost: {record}"
                assert kv.mod_revision == record.revision, (kv, record)
            elif record.outcome is Outcome.REFUSED:
                assert kv is None, f"refused, and done all the same: {record}"
            if kv is not None:
                assert (kv.value, kv.version) == (record.value, 1), f"done twice: {kv} {record}"
        assert not kept, f"never written: {sorted(kept)}"


def _put(client: Client, key: bytes, value: bytes) -> PutRecord:
    try:
        revision = client.put(key, value).header.revision
    except ZetcdError as error:
        is_unknown = error.retry is RetryClass.AMBIGUOUS
        outcome = Outcome.UNKNOWN if is_unknown else Outcome.REFUSED
        return PutRecord(key, value, outcome, error=f"{type(error).__name__}: {error}")
    return PutRecord(key, value, Outcome.OK, revision)


class Watcher(Background):
    """Records every event under a prefix, from the start revision up to the last requested revision."""

    def __init__(
        self, endpoints: Iterable[str], prefix: bytes = b"load/", start_revision: int = 1
    ) -> None:
        super().__init__()
        self._endpoints = list(endpoints)
        self._prefix = prefix
        self._start_revision = start_revision
        self.events: list[Event] = []
        #: The endpoint in use.
        self.endpoint = ""

    def work(self, _thread: int) -> None:
        with (
            Client(self._endpoints, timeout=30.0) as client,
            client.watch_prefix(self._prefix, start_revision=self._start_revision) as watch,
        ):
            while self.continues():
                response = watch.next(timeout=0.1)
                self.endpoint = client.endpoint
                if response is not None:
                    self.events.extend(response.events)

    @property
    def last_revision(self) -> int:
        return self.events[-1].kv.mod_revision if self.events else 0

    def wait_revision(self, revision: int) -> None:
        """Wait until the event for ``revision`` has arrived."""
        self.wait(lambda: self.last_revision >= revision, f"the watch delivers revision {revision}")

    def assert_saw(self, kvs: Iterable[KeyValue]) -> None:
        """Assert that the watcher saw exactly one put for each item in ``kvs``, in revision order."""
        expected = sorted((kv.mod_revision, kv.key, kv.value) for kv in kvs)
        seen = [(each.kv.mod_revision, each.kv.key, each.kv.value) for each in self.events]
        assert seen == expected, _first_difference(seen, expected)


def _first_difference(
    seen: list[tuple[int, bytes, bytes]], expected: list[tuple[int, bytes, bytes]]
) -> str:
    for position, (one, other) in enumerate(zip(seen, expected, strict=False)):
        if one != other:
            return f"event {position} is {one}, expected {other}"
    return f"{len(seen)} events, expected {len(expected)}"
