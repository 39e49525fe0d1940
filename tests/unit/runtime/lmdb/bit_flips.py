"""Flips one bit in a store on disk, and compares what reads and writes then return with an intact store.

Each flip runs in its own process, because a damaged page can crash LMDB. A member then suspects its store and rebuilds
it. ``make suite NAME=bit-flips`` runs the long suite.
"""

from __future__ import annotations

import argparse
import faulthandler
import mmap
import os
import random
import resource
import shutil
import signal
import sys
import tempfile
import traceback
from collections import Counter
from contextlib import closing
from pathlib import Path

import lmdb

from tests.unit.core.apply.machine import MEMBERS, NODE_ID, Machine
from zetcd.core.apply import Identity, initialise, tables
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.hash import HashKV
from zetcd.core.mvcc.lease_keys import lease_slices
from zetcd.core.mvcc.past_changes import read_past_changes
from zetcd.core.mvcc.range import execute_range
from zetcd.core.mvcc.slices import Slicer
from zetcd.core.mvcc.view import View
from zetcd.errors import Compacted
from zetcd.messages.auth import RoleAddRequest, UserAddRequest, UserGrantRoleRequest
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    SortOrder,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.lmdb.failures import damage, is_damage
from zetcd.runtime.lmdb.member_store import verify_file

PAGE = mmap.PAGESIZE
MAP_BYTES = 1 << 33
#: The wide keys make the index three levels deep, and the last few are too long to be index keys.
KEYS = [
    *[b"key/%03d" % number for number in range(0, 240, 2)],
    *[b"wide/%02d" % number + b"." * (300 + 3 * number) for number in range(60)],
]
#: The versions of this key, and the keys of the first lease, fill trees of two levels.
HOT = KEYS[50]
LEASES = range(1, 5)
ALL = (b"\0", b"\0")
#: What can happen after a flip. Only the first three are acceptable.
OUTCOMES = HARMLESS, REPORTED, CRASHED, WRONG, UNREPORTED = range(5)
_CRASHES = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT, signal.SIGXCPU)


def open_store(directory, *, is_on_disk=True):
    return LmdbBackend(directory, map_bytes=MAP_BYTES, is_on_disk=lambda: is_on_disk)


def settle(machine):
    while machine.applier.is_compacting:
        machine.applier.compact_step(100)
    while machine.applier.key_counts.has_step:
        machine.applier.count_step()


def fill(directory):
    """Write a store with history, tombstones, leases, users, large values and outdated pages."""
    draw = random.Random(1)
    with closing(open_store(directory)) as backend:
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        initialise(backend, Identity(9, NODE_ID), MEMBERS)
        machine = Machine(backend)
        machine.ask(*[LeaseGrantRequest(60, lease) for lease in LEASES], RoleAddRequest("role"))
        for user in "abc":
            machine.ask(
                UserAddRequest(user, password_hash=b"hash"), UserGrantRoleRequest(user, "role")
            )
        machine.ask(*[PutRequest(key, b"0", int(key in KEYS[120:140])) for key in KEYS])
        machine.ask(PutRequest(b"large", draw.randbytes(5_000)), PutRequest(b"text", b"ab" * 1500))
        for turn in range(16):
            changes = [PutRequest(HOT, b"%d" % each) for each in range(10)]
            changes += [
                PutRequest(key, b"%d" % turn, draw.choice((0, 0, 2, 3)))
                for key in draw.sample(KEYS[:120], 8)
            ]
            changes.append(TxnRequest(success=tuple(map(DeleteRangeRequest, draw.sample(KEYS, 2)))))
            machine.ask(*changes)
            if turn == 1:
                machine.ask(CompactionRequest(190))
            settle(machine)
        return machine.applier.state.consistent_index


def _ranges():
    for revision in (0, 200, 350):
        yield RangeRequest(*ALL, revision=revision)
        yield RangeRequest(*ALL, revision=revision, keys_only=True)
        yield RangeRequest(*ALL, revision=revision, limit=5, sort_order=SortOrder.DESCEND)
        for at in range(0, len(KEYS) - 25, 25):
            yield RangeRequest(KEYS[at], KEYS[at + 25], revision=revision, count_only=True)
            yield RangeRequest(KEYS[at], KEYS[at + 25], revision=revision, limit=7)
    for key in KEYS:
        yield RangeRequest(key)
        yield RangeRequest(key, revision=260)
    for key in KEYS[:120:4]:
        yield RangeRequest(key[:-1] + bytes([key[-1] ^ 1]))


def _keys_of(transaction, lease):
    attached = transaction.table(Table.LEASE_KEYS)
    return list(lease_slices(View(transaction), attached, lease, Slicer()))


def _changes(transaction, revision):
    return read_past_changes(View(transaction), revision, events_max=90, bytes_max=1 << 20)


READS = [
    *[lambda at, request=each: execute_range(View(at), request) for each in _ranges()],
    *[
        lambda at, lease=each: (tables.load_lease(at, lease), _keys_of(at, lease))
        for each in LEASES
    ],
    *[lambda at, revision=each: _changes(at, revision) for each in range(190, 560, 70)],
    *[lambda at, name=each: AuthTables(at).user(name) for each in "abcd"],
    lambda at: (list(AuthTables(at).users()), list(AuthTables(at).roles()), AuthTables(at).state()),
    lambda at: (tables.load_leases(at), tables.load_members(at), tables.load_conf_state(at)),
    lambda at: at.table(Table.INDEX).values(HOT),
    lambda at: at.table(Table.INDEX).pairs_from((KEYS[40], b""), KEYS[70], 1_000),
    lambda at: HashKV().step(at, records_max=10_000),
]


def _create(key):
    is_absent = Compare(CompareResult.EQUAL, CompareTarget.CREATE, key, 0)
    return TxnRequest((is_absent,), (PutRequest(key, b"created", 4),), (RangeRequest(key),))


#: Groups of writes. A flip is followed by one group, so that the first write that fails hides few others.
WRITES = [
    [[_create(key) for key in KEYS[at::3]] for at in range(3)],
    [[PutRequest(key[:-1] + b"1", b"new", 2) for key in KEYS[:120:3]], [PutRequest(HOT, b"new")]],
    [[LeaseGrantRequest(60, 5)], *[[LeaseRevokeRequest(lease)] for lease in LEASES]],
    [
        [DeleteRangeRequest(KEYS[30], KEYS[150], prev_kv=True)],
        [UserAddRequest("a"), RoleAddRequest("role")],
    ],
    [[CompactionRequest(260)], [PutRequest(HOT, b"new")], [CompactionRequest(350)]],
    [],
]


class Trial:
    """A store, and the answers that it gives while it is intact."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory / "db"
        self._directory.mkdir()
        self._file = self._directory / "data.mdb"
        self._index = fill(self._directory)
        self.content = self._file.read_bytes()
        self._expected = []
        for group in range(len(WRITES)):
            self._reset()
            self._expected.append(list(self._answers(group, None, is_open=True)))
            assert not any(isinstance(each, lmdb.Error) for each in self._expected[-1])

    def headers(self) -> list[int]:
        """Return the offsets of the bytes that hold the trees together, which few random flips would hit."""
        offsets = [*range(152), *range(PAGE, PAGE + 152)]
        for start in range(2 * PAGE, len(self.content), PAGE):
            page = self.content[start : start + PAGE]
            offsets += [start + at for at in (10, 12, 12, 12, 13, 14)]
            words = memoryview(page).cast("H")
            if words[0] == start // PAGE and words[5] in (1, 2):
                for node in words[8 : words[6] // 2]:
                    data = node + 8 + words[node // 2 + 3]
                    if words[5] == 1:
                        offsets += [start + node] * 4 + [start + data - 1]
                    elif words[node // 2 + 2] & 2:
                        offsets += [start + data + at for at in (0, 4, 6, 32, 40, 40, 40)]
                    elif words[node // 2 + 2] & 4:
                        offsets += [start + node + 4, start + data + 12]
        return offsets

    def outcome(self, offset: int, bit: int, seed: int) -> int:
        """Flip a bit, before or after the store is opened, and return what has come of it."""
        self._reset()
        if child := os.fork():
            status = os.waitpid(child, 0)[1]
            if os.WIFSIGNALED(status):
                return CRASHED if os.WTERMSIG(status) in _CRASHES else UNREPORTED
            return os.WEXITSTATUS(status)
        outcome = UNREPORTED
        try:
            faulthandler.disable()
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            resource.setrlimit(resource.RLIMIT_CPU, (20, 30))
            outcome = self._compare(seed % len(WRITES), (offset, bit), is_open=seed % 5 < 2)
        except Exception:  # noqa: BLE001 - the child must not return to its caller
            traceback.print_exc()
        finally:
            os._exit(outcome)

    def _reset(self):
        shutil.rmtree(self._directory)
        self._directory.mkdir()
        self._file.write_bytes(self.content)

    def _compare(self, group, flip, *, is_open):
        outcome = HARMLESS
        answers = self._answers(group, flip, is_open=is_open)
        try:
            for answer, expected in zip(answers, self._expected[group], strict=True):
                if isinstance(answer, lmdb.Error):
                    outcome = REPORTED
                elif answer != expected:
                    print(f"expected {expected!r:.300}, but got {answer!r:.300}", file=sys.stderr)
                    return WRONG
        except lmdb.Error as error:
            if not is_damage(error):
                raise
            return REPORTED
        return outcome

    def _flip(self, flip):
        if flip is not None:
            with self._file.open("r+b", buffering=0) as file:
                os.pwrite(file.fileno(), bytes([self.content[flip[0]] ^ 1 << flip[1]]), flip[0])

    def _answers(self, group, flip, *, is_open):
        """Yield the answer to each read and write. Reads go on after damage is reported, but writes do not."""
        if not is_open:
            self._flip(flip)
        store = DefragmentableStore(open_store(self._directory), self._directory, MAP_BYTES)
        with closing(store):
            machine = Machine(store)
            if machine.applier.state.consistent_index == self._index - 1:
                raise damage("LMDB has opened the previous commit, so the log repairs the store")
            machine.index = self._index
            if is_open:
                list(_read_all(store, READS[:3]))
                self._flip(flip)
            yield from _read_all(store, READS)
            for requests in WRITES[group]:
                [due] = machine.applier.apply_entries([machine.entry(*requests)], 0.0).results
                yield [bytes(body) for body in due.results.bodies]
                settle(machine)
            if WRITES[group]:
                yield from _read_all(store, READS[:3] + READS[-19:])
                return
            if is_open:
                store.begin_defragmentation()
                while (failure := store.defragment_step()) is None:
                    pass
                assert not failure
        if not is_open:
            verify_file(self._file, None)
        # The store has passed the checks with which it would have moved into memory.
        with closing(open_store(self._directory, is_on_disk=False)) as backend:
            yield from _read_all(backend, READS)


def _read_all(backend, reads):
    """Yield the result of each read. As in a gateway, several reads share a transaction."""
    for first in range(0, len(reads), 20):
        with backend.read() as transaction:
            yield from [_result(read, transaction) for read in reads[first : first + 20]]


def _result(read, transaction):
    try:
        return read(transaction)
    except Compacted:
        return None
    except lmdb.Error as error:
        if not is_damage(error):
            raise
        return error


def run(trial: Trial, seeds: range, offsets) -> tuple[Counter[int], list[str]]:
    """Flip a bit at one of ``offsets`` for each seed. Return the number of each outcome, and the failures."""
    outcomes, failures = Counter(), []
    for seed in seeds:
        draw = random.Random(seed)
        offset, bit = draw.choice(offsets), draw.randrange(8)
        outcome = trial.outcome(offset, bit, seed)
        outcomes[outcome] += 1
        if outcome > CRASHED:
            what = "a wrong answer" if outcome == WRONG else "an error that starts no repair"
            failures.append(
                f"seed {seed}, page {offset // PAGE}, byte {offset % PAGE}, bit {bit}: {what}"
            )
            print(failures[-1], file=sys.stderr)
    return outcomes, failures


def main(first_seed: int, count: int) -> int:
    """Flip ``count`` bits anywhere in the file, and a fifth as many in its headers."""
    has_failed = False
    with tempfile.TemporaryDirectory() as directory:
        trial = Trial(Path(directory))
        for name, offsets, flips in (
            ("in headers", trial.headers(), count // 5),
            ("anywhere", range(len(trial.content)), count),
        ):
            outcomes, failures = run(trial, range(first_seed, first_seed + flips), offsets)
            print(
                f"{flips} flips {name}: {outcomes[HARMLESS]} harmless, {outcomes[REPORTED]} reported, "
                f"{outcomes[CRASHED]} crashed, {len(failures)} failed",
                flush=True,
            )
            has_failed = has_failed or bool(failures)
    return int(has_failed)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--count", type=int, required=True)
    arguments = parser.parse_args()
    sys.exit(main(arguments.seed, arguments.count))
