"""Checks that the digest at each index depends only on the log, not on any other member state."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.doubles.backend import MemoryBackend
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.version import LOG_VERSION
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.apply.running_digest import STEP_BYTES, STEP_ROWS
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.backend import Backend
from zetcd.messages import auth, cluster, kv, lease, limits
from zetcd.messages.codec import encode
from zetcd.messages.fence import Fence
from zetcd.messages.node import ActorRole, Origin, Proposal, ProposalBatch
from zetcd.messages.raft import ConfChange, ConfChangeType, EntryType, LogEntry
from zetcd.runtime.lmdb.backend import LmdbBackend

ENTRIES = 120
OLD_KEYS = 2 * STEP_ROWS
URLS = ("http://a:1", "http://b:1")


def some_request(rng: Random, index: int) -> Proposal:
    number = rng.randrange(OLD_KEYS)
    key, end = b"k%03d" % number, b"k%03d" % (number + rng.randrange(30))
    lease_id, name = rng.randint(1, 4), rng.choice(("al", "root"))
    value = bytes(STEP_BYTES // 8 if rng.random() < 0.05 else 9)
    put = kv.PutRequest(key, value, rng.choice((0, lease_id)), prev_kv=rng.random() < 0.5)
    delete = kv.DeleteRangeRequest(key, end, prev_kv=True)
    read = kv.RangeRequest(key, end, revision=rng.choice((0, index)))
    limit = limits.Limit(prefix=b"k%d" % rng.randrange(2), keys=rng.choice((0, 60, 999)))
    action = rng.choice((cluster.AlarmAction.ACTIVATE, *[cluster.AlarmAction.DEACTIVATE] * 6))
    member = cluster.Member(rng.randint(1, 4), name, client_urls=URLS)
    return rng.choice(
        (
            *[put, delete] * 3,
            read,
            kv.TxnRequest(success=(read, put)),
            kv.TxnRequest(success=(delete, read)),
            kv.PutTTLRequest(key, value, ttl=9, id=100 + index),
            *[kv.CompactionRequest(rng.randint(1, 1 + index))] * 2,
            *[lease.LeaseGrantRequest(30, lease_id)] * 2,
            lease.LeaseRevokeRequest(lease_id),
            lease.LeaseExpireRequest(term=1, ids=(lease_id,)),
            lease.LeaseCheckpointRequest(term=1, checkpoints=(lease.LeaseCheckpoint(lease_id, 5),)),
            auth.UserAddRequest(name),
            auth.RoleAddRequest(name),
            auth.UserGrantRoleRequest(name, name),
            limits.LimitSetRequest(limit),
            limits.ExtendedLimitSetRequest(limit),
            cluster.AlarmRequest(action, 0, rng.choice(list(cluster.AlarmType))),
            cluster.PublishRequest(member, log_version=rng.randint(2, 4)),
        )
    )


def some_entry(rng: Random, index: int) -> LogEntry:
    origin, kind = Origin(rng.randint(1, 3), ActorRole.GATEWAY, 0, 1), rng.random()
    if index == 1:
        puts = tuple(kv.PutRequest(b"k%03d" % at) for at in range(OLD_KEYS))
        batch = ProposalBatch(origin, index, (kv.TxnRequest(success=puts),))
    elif index % 40 == 15 or kind < 0.01:
        version = LOG_VERSION - 1 if kind < 0.01 and index < 90 else LOG_VERSION
        request = cluster.ClusterVersionRequest(version, is_downgrade=version != LOG_VERSION)
        batch = ProposalBatch(origin, index, (request,), is_internal=True)
    elif kind < 0.04:
        change = ConfChange(rng.choice(list(ConfChangeType)), rng.randint(3, 4))
        return LogEntry(EntryType.CONF_CHANGE, 1, index, encode(change))
    elif kind < 0.12:
        batch = ProposalBatch(origin, index, (), is_internal=True)
    else:
        requests = tuple(some_request(rng, index) for _ in range(rng.randint(1, 3)))
        budgets = rng.choice(((), (limits.Budget(20, 5_000),)))
        batch = ProposalBatch(origin, index, requests, budgets=budgets, fences=(Fence(index, 1),))
    return LogEntry(EntryType.NORMAL, 1, index, encode(batch))


def digests_of(
    backend: Backend, node_id: int, log: list[LogEntry], rng: Random
) -> list[int | None]:
    """Apply the log with member-specific variations. The first member does no background work."""
    urls = URLS[:: 1 if node_id == 1 else -1]
    initialise(backend, Identity(9, node_id), tuple(cluster.Member(n, "", urls) for n in (1, 2, 3)))
    digests: list[int | None] = []
    applier = None
    while len(digests) < len(log):
        now = rng.random() * 100
        if applier is None or rng.random() < 0.2:
            room, slice_keys = rng.choice((0, 1 << 30)), rng.choice((50, 8_192))
            applier = Applier(backend, Lessor(), ApplierOptions(node_id, None, room, slice_keys))
            if rng.random() < 0.5:
                applier.lessor.promote(now, 1.0)
        entries = log[max(0, len(digests) - 2) : len(digests) + rng.randint(1, 9)]
        applier.apply_entries(entries, now, lambda: 200.0)
        applied = range(len(digests) + 1, applier.state.consistent_index + 1)
        digests += [applier.digest.at(each) for each in applied]
        if node_id != 1:
            applier.compact_step(rng.choice((5, 10_000)))
            if applier.key_counts.has_step:
                applier.count_step()
    return digests


@pytest.mark.slow
@settings(max_examples=max(1, settings().max_examples // 10))
@given(st.integers(0, 2**32))
def test_members_agree_at_every_index(seed: int) -> None:
    rng = Random(seed)
    log = [some_entry(rng, index) for index in range(1, ENTRIES + 1)]
    expected = digests_of(MemoryBackend(), 1, log, rng)
    keys = EncryptionKeys((rng.randbytes(32),))
    keys.use(keys.ids[0])
    with (
        TemporaryDirectory() as directory,
        closing(LmdbBackend(Path(directory), map_bytes=1 << 28, keys=keys)) as encrypted,
    ):
        found = digests_of(encrypted, 2, log, rng)
    # A downgrade makes a member discard its earlier digests, possibly before the test has collected them.
    pairs = [each for each in zip(expected, found, strict=True) if None not in each]
    assert all(ours == theirs for ours, theirs in pairs)
    assert pairs[-1] == (expected[-1], found[-1])
