"""A client that abandons its puts after a short timeout and fences them through another member."""

from __future__ import annotations

from functools import partial

from tests.simulation.client import Client, Scene
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.invariant import require
from zetcd.errors import RetryClass
from zetcd.messages.fence import FenceRequest, FenceResponse
from zetcd.messages.kv import PutRequest


class FencingClient(Client):
    """Sends puts and fences any that time out. Some puts are delayed on their way to the gateway."""

    def __init__(self, scene: Scene) -> None:
        super().__init__("fencing client", scene, is_native=True)
        self._written = 0
        #: The value of each fenced put, paired with the fence response.
        self._fenced: list[tuple[bytes, FenceResponse]] = []

    def start(self) -> None:
        """Schedule the next put after a random delay."""
        self.later(self._put, 0.05, 0.3)

    def _put(self) -> None:
        connection = self.connection
        if connection.welcome is None or not connection.welcome.fence_secret:
            if self.rng.random() < 0.3:
                self.move()
            self.start()
            return
        self._written += 1
        put = PutRequest(b"key-0", b"fenced-%d" % self._written)
        secret, revision = connection.welcome.fence_secret, self.scene.reference.revision

        def ended(call: Call) -> None:
            if call.outcome is Outcome.UNKNOWN:
                self._fence(FenceRequest(secret, put_id, put_id, revision), put.value)
            else:
                self.start()

        connection.stall(self.rng.choice((0, 0, 0.05, 1)))
        put_id = self.ask(put, ended, self.rng.choice((0.002, 0.1)))

    def _fence(self, fence: FenceRequest, value: bytes) -> None:
        def ended(call: Call) -> None:
            if call.outcome is Outcome.OK:
                self._fenced.append((value, call.answer))
            elif call.answer.retry is not RetryClass.NEVER:
                self.later(partial(self._fence, fence, value), 0.02, 0.05)
                return
            self.start()

        self.move()
        self.ask(fence, ended, 0.3)

    def check(self) -> None:
        """Check that no put was applied after its fence, and that each fence reported the correct outcome."""
        for value, answer in self._fenced:
            revision = max(self.scene.reference.written.get(value, [0]))
            said = f"{value!r} is written at {revision}, its fence says {answer}"
            require(revision <= answer.header.revision, "fence", said)
            require(not answer.is_known or bool(answer.executed) == bool(revision), "fence", said)
            known = "known" if answer.is_known else "not known"
            self.world.note(
                f"fenced, {'executed' if revision else 'skipped'}, {known}", repr(value)
            )
