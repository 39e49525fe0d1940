"""Generates valid random requests from a seed, covering every request type and option."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from tests.robustness.checkers.hygiene import SECRET
from tests.robustness.history import PREFIX
from zetcd.client.requests import prefix_end
from zetcd.common.scalars import LeaseID, Revision
from zetcd.messages import browse, cluster, kv, lease
from zetcd.messages.base import Message
from zetcd.messages.fence import FenceRequest
from zetcd.messages.watch import WatchCreateRequest, WatchFilter

#: These keys sort last in the store, so an open-ended range does not match any other keys.
KEYS: Final = tuple(PREFIX + b"x/%d" % number for number in range(8))
#: The minimum TTL that the server allows with an election timeout of one second.
_TTL_SECONDS: Final = 2
#: A revision that no store will ever reach.
_FAR: Final = 1 << 40
_DEPTH_MAX: Final = 2
#: The number of random bytes in a fence secret. They are followed by the revision at which the session started.
_SECRET_BYTES: Final = 16


class Draws:
    """Generates random requests for one client."""

    def __init__(self, rng: random.Random, client: int) -> None:
        self.rng = rng
        self._client = client
        self._count = 0
        #: The latest revision that the client has seen, and its most recent leases. The client keeps both up to date.
        self.revision: Revision = 1
        self.leases: list[LeaseID] = []
        self._kinds: dict[Callable[[], Message], float] = {
            self.range: 15,
            lambda: self._put(rng.choice(KEYS)): 15,
            self._put_ttl: 2,
            self._delete: 3,
            self._read_only_txn: 15,
            lambda: self._txn(rng.sample(KEYS, len(KEYS)), _DEPTH_MAX): 15,
            self._of_leases: 15,
            self._page: 4,
            self._of_cluster: 4,
            self._fence: 8,
            cluster.DefragmentRequest: 0.1,
        }

    def request(self) -> Message:
        """Return a random request that does not require a multi-message exchange."""
        return self.rng.choices(list(self._kinds), list(self._kinds.values()))[0]()

    def value(self) -> bytes:
        """Return a value that is unique across all clients."""
        self._count += 1
        return b"%s/%d/%d" % (SECRET.encode(), self._client, self._count)

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def _recent(self) -> Revision:
        return max(1, self.revision - int(self.rng.expovariate(1 / 40)))

    def _sometimes(self, share: float, number: int) -> int:
        return number if self.chance(share) else 0

    def _own_range(self) -> tuple[bytes, bytes]:
        """Return a single key, a bounded range or an open-ended range."""
        low, high = sorted(self.rng.sample(KEYS, 2))
        return low, self.rng.choice((b"", b"", high, b"\0"))

    def _any_range(self) -> tuple[bytes, bytes]:
        return (PREFIX, prefix_end(PREFIX)) if self.chance(0.2) else self._own_range()

    def _lease(self) -> LeaseID:
        """Return one of the client's leases, which may no longer exist."""
        return self.rng.choice(self.leases) if self.leases else 1

    def _new_lease(self) -> LeaseID:
        return self._sometimes(0.5, self.rng.getrandbits(62))

    # --- keys -------------------------------------------------------------------------------------

    def range(self) -> kv.RangeRequest:
        rng, is_sorted = self.rng, self.chance(0.4)
        return kv.RangeRequest(
            *self._any_range(),
            limit=self._sometimes(0.3, rng.randint(1, 5)),
            revision=self._sometimes(0.3, self._old_revision()),
            sort_order=rng.choice(list(kv.SortOrder)) if is_sorted else kv.SortOrder.NONE,
            sort_target=rng.choice(list(kv.SortTarget)) if is_sorted else kv.SortTarget.KEY,
            serializable=self.chance(0.3),
            keys_only=self.chance(0.15),
            count_only=self.chance(0.1),
            min_mod_revision=self._sometimes(0.1, self._recent()),
            max_mod_revision=self._sometimes(0.1, self._recent()),
            min_create_revision=self._sometimes(0.1, self._recent()),
            max_create_revision=self._sometimes(0.1, self._recent()),
        )

    def _old_revision(self) -> Revision:
        """Return a random revision: a recent one, a possibly compacted one, or one in the near or far future."""
        early = self.rng.randint(1, self.revision)
        return self.rng.choices((self._recent(), early, self.revision + 3, _FAR), (12, 3, 2, 1))[0]

    def _put(self, key: bytes) -> kv.PutRequest:
        keeps_value, keeps_lease = self.chance(0.1), self.chance(0.1)
        value = b"" if keeps_value else self.value()
        lease_id = 0 if keeps_lease else self._sometimes(0.2, self._lease())
        return kv.PutRequest(key, value, lease_id, self.chance(0.4), keeps_value, keeps_lease)

    def _put_ttl(self) -> kv.PutTTLRequest:
        put = self._put(self.rng.choice(KEYS))
        options = (put.prev_kv, put.ignore_value, self._new_lease())
        return kv.PutTTLRequest(put.key, put.value, _TTL_SECONDS, *options)

    def _delete(self) -> kv.DeleteRangeRequest:
        return kv.DeleteRangeRequest(*self._own_range(), prev_kv=self.chance(0.5))

    def _compares(self) -> tuple[kv.Compare, ...]:
        return tuple(self._compare() for _ in range(self.rng.choice((0, 1, 1, 1, 2))))

    def _compare(self) -> kv.Compare:
        target = self.rng.choice(list(kv.CompareTarget))
        operand = {
            kv.CompareTarget.VERSION: self.rng.randrange(4),
            kv.CompareTarget.VALUE: self.value(),
            kv.CompareTarget.LEASE: self._sometimes(0.5, self._lease()),
        }.get(target, self._sometimes(0.8, self._recent()))
        key, end = self._own_range()
        return kv.Compare(self.rng.choice(list(kv.CompareResult)), target, key, operand, end)

    def _read_only_txn(self) -> kv.TxnRequest:
        """Return a read-only transaction with zero or more ranges, any of which may be serializable."""
        branches = [tuple(self.range() for _ in range(self.rng.choice((0, 0, 1, 2)))) for _ in "sf"]
        return kv.TxnRequest(self._compares(), *branches)

    def _txn(self, keys: list[bytes], depth: int) -> kv.TxnRequest:
        """Return a transaction that writes only to ``keys``, and to each key at most once per branch."""
        return kv.TxnRequest(self._compares(), self._branch(keys, depth), self._branch(keys, depth))

    def _branch(self, keys: list[bytes], depth: int) -> tuple[kv.RequestOp, ...]:
        if depth == _DEPTH_MAX and self.chance(0.1):
            return (self._delete(), self.range(), self._delete())
        found: list[kv.RequestOp] = []
        count = min(len(keys), self.rng.randrange(4))
        for own in (keys[number::count] for number in range(count)):
            kind = self.rng.random()
            if kind < 0.2 and depth:
                found.append(self._txn(own, depth - 1))
            elif kind < 0.45:
                found.append(self.range())
            elif kind < 0.55:
                found.append(kv.DeleteRangeRequest(own[0], prev_kv=self.chance(0.5)))
            else:
                found.append(self._put(own[0]))
        return tuple(found)

    def watch(self) -> WatchCreateRequest:
        start = self.rng.choice((0, 0, 0, self._recent(), self.rng.randint(1, self.revision + 20)))
        return WatchCreateRequest(
            0,
            *self._any_range(),
            start_revision=start,
            progress_notify=self.chance(0.3),
            filters=tuple(each for each in WatchFilter if self.chance(0.15)),
            prev_kv=self.chance(0.4),
            watch_id=self._sometimes(0.3, self.rng.randint(1, 99)),
            fragment=self.chance(0.3),
            need_leader=self.chance(0.3),
        )

    # --- other calls ------------------------------------------------------------------------------

    def _of_leases(self) -> Message:
        new = self._lease() if self.leases and self.chance(0.1) else self._new_lease()
        choices = {
            lease.LeaseGrantRequest(self.rng.randint(1, _TTL_SECONDS), new): 2,
            lease.LeaseRevokeRequest(self._lease()): 1,
            lease.LeaseKeepAliveRequest(self._lease()): 3,
            lease.LeaseTimeToLiveRequest(self._lease(), self.chance(0.6)): 3,
            lease.LeaseLeasesRequest(): 1,
        }
        return self.rng.choices(list(choices), list(choices.values()))[0]

    def _page(self) -> Message:
        """Return a random console request.

        The remaining options are covered by ``tests/property/test_browse.py``.
        """
        limit, is_local = self.rng.randrange(4), self.chance(0.3)
        revision = self._sometimes(0.3, self._recent())
        return self.rng.choice(
            (
                browse.ChildrenRequest(
                    PREFIX, limit=limit, revision=revision, serializable=is_local
                ),
                browse.HistoryRequest(self.rng.choice(KEYS), limit=limit, serializable=is_local),
                browse.LeasePageRequest(serializable=is_local),
            )
        )

    def _of_cluster(self) -> Message:
        return self.rng.choice(
            (
                cluster.StatusRequest(),
                cluster.MemberListRequest(self.chance(0.5)),
                cluster.AlarmRequest(),
                # Round the revision down so that clients request the same hash from different members.
                cluster.HashKVRequest(self._sometimes(0.8, self.revision // 100 * 100)),
            )
        )

    def _fence(self) -> FenceRequest:
        """Return a fence request for a session that never wrote, to exercise fencing on every member."""
        return FenceRequest(self.rng.randbytes(_SECRET_BYTES) + self.revision.to_bytes(8), 1)
