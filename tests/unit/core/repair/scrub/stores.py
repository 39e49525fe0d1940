"""Test helpers that populate every table of a store and generate seeded random writes."""

from __future__ import annotations

from random import Random

from tests.unit.core.apply.machine import Machine
from zetcd.core.repair.scrub import scrub_all
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.messages.limits import Limit, LimitSetRequest

LONG = b"k/" + b"x" * 500


def filled(backend=None, keys=6):
    """Return a state machine with key history, tombstones, leases, a long key, a limit and key counts."""
    machine = Machine(backend)
    machine.ask(LeaseGrantRequest(60, 7), LeaseGrantRequest(60, -9))
    machine.ask(LimitSetRequest(Limit(prefix=b"k/", keys=1_000_000)))
    machine.ask(*[PutRequest(b"k/%04d" % n, b"v%d" % n, (0, 7, -9)[n % 3]) for n in range(keys)])
    machine.ask(PutRequest(b"k/0001", b"again", -9), PutRequest(LONG, b"long", 7))
    machine.ask(DeleteRangeRequest(b"k/0002"), PutRequest(b"other", b""))
    while machine.applier.key_counts.has_step:
        machine.applier.count_step()
    return machine


def write_something(machine, rng: Random):
    """Perform one random operation that the apply actor could run between two scrub slices."""
    applier, lease = machine.applier, rng.choice([0, 7, -9])
    key = rng.choice([b"k/%04d" % rng.randrange(2_000), b"k/0001", LONG, LONG + b"2"])
    draw = rng.random()
    if draw < 0.5:
        machine.ask(PutRequest(key, rng.randbytes(rng.randrange(20)), lease))
    elif draw < 0.7:
        machine.ask(DeleteRangeRequest(key, rng.choice([b"", key[:5] + b"~"])))
    elif draw < 0.72 and lease:
        machine.ask(LeaseRevokeRequest(lease), LeaseGrantRequest(60, lease))
    elif draw < 0.8:
        machine.ask(CompactionRequest(applier.state.current_revision - rng.choice([0, 5, 100])))
    elif applier.key_counts.has_step:
        applier.count_step()
    else:
        applier.compact_step(rng.randrange(1, 400))


def found_in(backend):
    with backend.read() as transaction:
        return [str(each) for each in scrub_all(transaction)]
