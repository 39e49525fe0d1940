"""Lets a simulated node without a log discover its member id by querying the running members.

This mirrors `zetcd.runtime.peers.member_query` without using sockets. It sends the same query, evaluates the responses
in the same way, and retries until they identify this node.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.network import Network, SimulatedLinks
from tests.simulation.world import World
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.core.membership import JoinConfig, JoinIdentity, identify
from zetcd.errors import CannotJoin
from zetcd.messages.codec import UnionDecoder, encode
from zetcd.messages.node import MembersQuery, MembersResponse, PeerJoin
from zetcd.runtime.peers.links import KIND_JOIN

_DECODER: Final = UnionDecoder(PeerJoin)
_ASK_INTERVAL_SECONDS: Final = 0.3
#: How long to wait for the remaining members to respond, since one of them may have newer information.
_MORE_ANSWERS_SECONDS: Final = 1.0


class Questions:
    """Runs the membership queries that a node sends before it starts its actors."""

    def __init__(
        self,
        world: World,
        network: Network,
        config: Config,
        asked_urls: tuple[str, ...],
        found: Callable[[JoinIdentity], None],
    ) -> None:
        """Start querying. ``found`` is called once with this node's identity."""
        self._world = world
        self._joining = JoinConfig(config.name, config.initial_advertise_peer_urls, asked_urls)
        self._found = found
        self._answers: dict[NodeID, MembersResponse] = {}
        self._since = world.now
        self._is_over = False
        self._links = SimulatedLinks(network, config.member_id(), {}, self._take)
        self._ask()

    def _ask(self) -> None:
        if self._is_over:
            return
        query = encode(MembersQuery(self._joining.peer_urls))
        for url in self._joining.query_urls:
            self._links.send_once((url,), 0, query, kind=KIND_JOIN)
        self._decide()
        self._world.after(_ASK_INTERVAL_SECONDS, self._ask)

    def _take(self) -> None:
        """Process query responses, ignoring other frames from members that already know about this node."""
        for frame in self._links.receive(1_000):
            answer = _DECODER.decode(frame.body) if frame.kind == KIND_JOIN else None
            if isinstance(answer, MembersResponse):
                self._answers[answer.sender] = answer
        self._decide()

    def _decide(self) -> None:
        is_complete = len(self._answers) >= len(self._joining.query_urls)
        is_late = self._world.now >= self._since + _MORE_ANSWERS_SECONDS
        if self._is_over or not self._answers or not (is_complete or is_late):
            return
        try:
            found = identify(tuple(self._answers.values()), self._joining)
        except CannotJoin:
            # The members that responded may not know about this member yet.
            return
        self.close()
        self._found(found)

    def close(self) -> None:
        """Stop sending queries."""
        self._is_over = True
        self._links.close()
