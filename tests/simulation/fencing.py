"""Clients that give up on their puts early, and fence them at another member."""

from __future__ import annotations

from collections.abc import Sequence

from tests.simulation.history import Operation, Outcome
from tests.simulation.invariants.invariant import require
from tests.simulation.workload import Workload
from zetcd.messages.fence import WRITE_ID, Fence, FenceResponse
from zetcd.messages.kv import Event, PutRequest
from zetcd.scalars import Revision


class FencingClient:
    """Puts, and fences each put that has no answer in time. Some puts wait in a paused gateway first."""

    def __init__(self, session: int, workload: Workload) -> None:
        self._session = session
        self._workload = workload
        self._world = workload.world
        self._rng = workload.world.rng(f"fencing client {session}")
        self._request_id = 0
        #: Value of each fenced put, with the answer to its fence.
        self._fenced: list[tuple[bytes, FenceResponse]] = []

    def start(self) -> None:
        """Begin after a pause."""
        if not self._workload.is_over:
            self._world.after(self._rng.uniform(0.02, 0.15), self._put)

    def _put(self) -> None:
        self._request_id += 1
        gateway = self._rng.choice(self._workload.gateways)
        put = PutRequest(b"key-0", b"fenced-%d-%d" % (self._session, self._request_id))
        write_id = WRITE_ID.pack(self._session, 0, self._request_id)
        fence = Fence(
            self._session, self._request_id, self._request_id, self._workload.last_revision
        )
        write = Operation(
            self._session, gateway.node.name, self._world.step, (put,), write_ids=write_id
        )
        self._workload.history.operations.append(write)

        def finished(outcome: Outcome) -> None:
            if write.outcome is Outcome.PENDING:
                write.outcome, write.returned = outcome, self._world.step
                if outcome is Outcome.UNKNOWN:
                    self._fence(fence, put.value)
                else:
                    self.start()

        self._world.after(
            self._rng.choice((0, 0, 0.05, 1)), lambda: gateway.propose(write, finished)
        )
        self._world.after(self._rng.uniform(0, 0.1), lambda: finished(Outcome.UNKNOWN))

    def _fence(self, fence: Fence, value: bytes) -> None:
        gateway = self._rng.choice(self._workload.gateways)
        asked = Operation(self._session, gateway.node.name, self._world.step, fences=(fence,))

        def finished(outcome: Outcome) -> None:
            if asked.outcome is not Outcome.PENDING:
                return
            asked.outcome = outcome
            if outcome is Outcome.OK:
                self._fenced.append((value, asked.responses[0]))
                self.start()
            elif not self._workload.is_over:
                self._world.after(0.02, lambda: self._fence(fence, value))

        if gateway.has_fences:
            gateway.propose(asked, finished)
        self._world.after(0.3 if gateway.has_fences else 0, lambda: finished(Outcome.UNKNOWN))

    def check(self, changes: Sequence[tuple[Event, ...]]) -> None:
        """Require that each put happened before its fence or never, and as the fence has said."""
        written: dict[bytes, Revision] = {
            event.kv.value: event.kv.mod_revision for events in changes for event in events
        }
        for value, answer in self._fenced:
            revision = written.get(value, 0)
            said = f"{value!r} is written at {revision}, its fence says {answer}"
            require(revision <= answer.header.revision, "fence", said)
            require(not answer.is_known or bool(answer.executed) == bool(revision), "fence", said)
            known = "known" if answer.is_known else "not known"
            self._world.note(
                f"fenced, {'executed' if revision else 'skipped'}, {known}", repr(value)
            )
