"""Runs the same writes against an intact store and against damaged copies of it.

Each copy must either return the same results as the intact store or report the damage.

No cluster is required, so about fifty trials run per second. Each trial runs in a separate process because LMDB may
crash.
"""

from __future__ import annotations

import copy
import os
import signal
import tempfile
import traceback
from collections import Counter
from collections.abc import Iterator
from enum import IntEnum
from itertools import islice
from pathlib import Path
from random import Random

import click
import lmdb

from tests.robustness.faults.bit_rot import harm_content
from tests.unit.core.apply.machine import Machine
from zetcd.core.repair.scrub import check_newest
from zetcd.messages.kv import (
    CompactionRequest,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    TxnRequest,
)
from zetcd.messages.lease import LeaseGrantRequest, LeaseRevokeRequest
from zetcd.runtime.lmdb.backend import LmdbBackend

_DAMAGES_PER_STORE = 100
_CPU_SECONDS_MAX = 10
#: The "forgotten" state simulates keys that were written long ago. It is the only state in which a wrong result is
#: tolerated ("Outdated pages" in docs/internals/storage.md).
_STATES = ("running", "stopped", "forgotten")


class Result(IntEnum):
    """The exit code of a trial.

    A crash is acceptable because it also causes a member to rebuild its store.
    """

    RIGHT = 0
    FOUND = 1
    CRASHED = 2
    WRONG = 3


def _requests(rng: Random) -> Iterator[object]:
    leases: list[int] = []
    while True:
        key, value, draw = b"key/%03d" % rng.randrange(16), rng.randbytes(40), rng.random()
        if draw < 0.35:
            yield PutRequest(key, value)
        elif draw < 0.47:
            yield DeleteRangeRequest(key, key[:-1] + b"4" if draw > 0.44 else b"")
        elif draw < 0.67:
            is_young = Compare(
                key=key, target=CompareTarget.VERSION, result=CompareResult.LESS, operand=3
            )
            yield TxnRequest((is_young,), (PutRequest(key, value),), (RangeRequest(key),))
        elif draw < 0.77 or not leases:
            leases.append(rng.getrandbits(62))
            yield LeaseGrantRequest(100, leases[-1])
        elif draw < 0.9:
            yield PutRequest(b"leased/%d" % rng.randrange(10_000), value, rng.choice(leases))
        else:
            yield LeaseRevokeRequest(leases.pop(rng.randrange(len(leases))))


class _Store:
    """A store that contains old copies of its pages, along with the expected results of the next writes."""

    def __init__(self, directory: Path, rng: Random) -> None:
        self._file = directory / "data.mdb"
        backend, requests = self._open(), _requests(rng)
        with backend.write() as transaction:
            transaction.convert(has_checksums=True)
        self._machine = machine = Machine(backend)
        machine.ask(*[PutRequest(b"cold/%04d" % each, rng.randbytes(30)) for each in range(300)])
        machine.applier.count_step()
        for request in islice(requests, 500):
            self._execute(request)
        machine.ask(CompactionRequest(machine.applier.state.current_revision - 200))
        machine.applier.compact_step(1_000)
        self._content, index = self._file.read_bytes(), machine.index
        self._remembered = copy.deepcopy(machine.applier.recent_changes)
        self._expected = [(each, self._execute(each)) for each in islice(requests, 60)]
        machine.index = index
        backend.close()

    def _open(self) -> LmdbBackend:
        return LmdbBackend(self._file.parent, map_bytes=1 << 26, is_on_disk=lambda: True)

    def _execute(self, request):
        output = self._machine.applier.apply_entries([self._machine.entry(request)], 0.0)
        return bytes(output.results[0].results.bodies[0]), output.revisions

    def trial(self, state: str, rng: Random) -> Result:
        self._file.write_bytes(self._content)
        if pid := os.fork():
            code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            return Result.CRASHED if code < 0 else Result(code)
        signal.setitimer(signal.ITIMER_PROF, _CPU_SECONDS_MAX)
        try:
            self._start(state, rng)
            is_right = all(self._execute(request) == done for request, done in self._expected)
            os._exit(Result.RIGHT if is_right else Result.WRONG)
        except lmdb.Error:
            os._exit(Result.FOUND)
        finally:
            traceback.print_exc(limit=-1)
            os._exit(Result.CRASHED)

    def _start(self, state: str, rng: Random) -> None:
        machine = self._machine
        if state == "stopped":
            harm_content(self._file, rng)
        machine.backend = self._open()
        if state in ("stopped", "intact"):
            with machine.backend.read() as transaction:
                check_newest(transaction)
        machine.restart()
        if state in ("running", "intact"):
            machine.applier.recent_changes = self._remembered
        if state in ("running", "forgotten"):
            harm_content(self._file, rng)


@click.command()
@click.option("--stores", default=30, help=f"Each gets {_DAMAGES_PER_STORE} damages in each state.")
def main(stores: int) -> None:
    """Print the trial results, grouped by writer state."""
    counts: Counter[tuple[str, Result]] = Counter()
    with click.progressbar(range(stores)) as seeds:
        for seed in seeds:
            with tempfile.TemporaryDirectory(prefix="zetcd-damaged-writes-") as directory:
                store = _Store(Path(directory), Random(seed))
                assert store.trial("intact", Random(seed)) is Result.RIGHT
                counts.update(
                    (state, store.trial(state, Random(f"{seed} {number}")))
                    for state in _STATES
                    for number in range(_DAMAGES_PER_STORE)
                )
    click.echo(" " * 10 + "".join(f"{each.name.lower():>9}" for each in Result))
    for state in _STATES:
        click.echo(f"{state:<10}" + "".join(f"{counts[state, each]:>9}" for each in Result))
    raise SystemExit(any(counts[state, Result.WRONG] for state in ("running", "stopped")))


if __name__ == "__main__":
    main()
