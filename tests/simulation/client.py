"""Common code for simulated clients, covering connections, call timeouts and call recording."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from tests.simulation.connections import (
    Answer,
    Connection,
    EtcdRequest,
    GrpcConnection,
    NativeConnection,
    Request,
)
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.invariant import Invariants
from tests.simulation.invariants.reference import Reference
from tests.simulation.node import SimulatedNode
from tests.simulation.world import World
from zetcd.common.scalars import LeaseID
from zetcd.errors import Timeout

#: How long a connection stays open after its client has moved on. Requests in flight on it may still be executed.
_LINGER_SECONDS: Final = 1.5
#: The probability that a client switches to the member that opened its store most recently.
_NEWEST_SHARE: Final = 0.3


class Scene:
    """The clients' shared view of the cluster, and the calls that they have made."""

    def __init__(
        self,
        world: World,
        nodes: Sequence[SimulatedNode],
        invariants: Invariants,
        reference: Reference,
    ) -> None:
        self.world = world
        self.nodes = nodes
        self.invariants = invariants
        self.reference = reference
        self.is_over = False
        #: A multiplier for the clients' pauses between requests.
        self.leisure = 1.0
        self.calls: list[Call] = []
        self._lease_id = 0

    def next_lease_id(self) -> LeaseID:
        """Return an unused lease id."""
        self._lease_id += 1
        return self._lease_id

    def counts(self) -> dict[str, int]:
        """Count the calls by outcome."""
        outcomes = [call.outcome for call in self.calls]
        return {each.value: outcomes.count(each) for each in Outcome}


def name_of(request: Request, *, is_native: bool) -> str:
    """Return the name to show for a call in the trace."""
    if type(request) is EtcdRequest:
        return request.path
    return f"{'native' if is_native else 'gRPC'} {type(request).__name__}"


class Client:
    """A simulated client that uses one protocol and connects to one member at a time."""

    def __init__(self, name: str, scene: Scene, *, is_native: bool) -> None:
        self.name = name
        self.scene = scene
        self.world = scene.world
        self.rng = scene.world.rng(name)
        self.is_native = is_native
        self._connection: Connection | None = None

    @property
    def connection(self) -> Connection:
        """The current connection, which is replaced automatically if it has closed."""
        if self._connection is None or not self._connection.is_open:
            self.move()
        assert self._connection is not None
        return self._connection

    def move(self, node: SimulatedNode | None = None) -> None:
        """Switch to the given member, or to a random one with a bias toward a member that may be lagging."""
        if node is None:
            nodes = [each for each in self.scene.nodes if each.is_wanted]
            node = self.rng.choice(nodes)
            if self.rng.random() < _NEWEST_SHARE:
                node = max(nodes, key=lambda each: each.store_opened_at)
        left = self._connection
        if left is not None and left.is_open:
            if left.node is node:
                return
            self.world.after(_LINGER_SECONDS, left.close)
        self._connection = (NativeConnection if self.is_native else GrpcConnection)(node)

    def begin(self, request: Request, node: SimulatedNode) -> Call:
        """Create the record for a call that is about to be sent."""
        reference = self.scene.reference
        lacked_index = reference.lacked.get(node.node_id, 0)
        return Call(
            request,
            node.name,
            node.node_id,
            self.is_native,
            self.world.now,
            reference.index,
            lacked_index,
        )

    def ask(
        self,
        request: Request,
        then: Callable[[Call], None] | None = None,
        patience: float = 0.0,
        node: SimulatedNode | None = None,
    ) -> int:
        """Make a call that times out after ``patience`` seconds, and return its per-connection id."""
        if node is not None:
            self.move(node)
        connection = self.connection if node is None else self._connection
        call = self.begin(request, connection.node)
        self.scene.calls.append(call)
        self.scene.invariants.called(call)

        def ended(answer: Answer) -> None:
            if call.answer is not None:
                return
            call.answer = answer
            said = f"{self.name} {call.node} {call.outcome.value}"
            if call.outcome is Outcome.OK:
                self.world.note(name_of(request, is_native=self.is_native), said)
            else:
                self.world.note("failed", f"{said} {type(request).__name__}: {answer}")
            self.scene.invariants.answered(call)
            if then is not None:
                then(call)

        def give_up() -> None:
            if call.answer is None:
                connection.abandon(call_id)
                ended(Timeout())

        call_id = connection.call(request, ended)
        self.world.after(patience or self.rng.uniform(0.5, 2.0), give_up)
        return call_id

    def later(self, action: Callable[[], None], low: float = 0.03, high: float = 0.2) -> None:
        """Schedule an action after a random delay. It is skipped if the run has ended by then."""
        seconds = self.rng.uniform(low, high) * self.scene.leisure
        self.world.after(seconds, lambda: self.scene.is_over or action())
