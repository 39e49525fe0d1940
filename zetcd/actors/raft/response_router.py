"""Routes each response back to the requesting gateway, which may be on another member."""

from __future__ import annotations

from zetcd.actors.run import ActorContext
from zetcd.messages.codec import encode
from zetcd.messages.node import ChangeMemberRefused, LeaderResponse
from zetcd.runtime.mailbox import Address
from zetcd.runtime.peers.links import KIND_CONTROL, PeerLinks


class ResponseRouter:
    """Forwards responses to the gateways that are waiting for them."""

    def __init__(self, setting: ActorContext, links: PeerLinks) -> None:
        self._mailbox = setting.mailbox
        self._links = links
        self._node_id = setting.config.member_id()
        self._start_id = setting.config.start_id

    def send(self, response: LeaderResponse | ChangeMemberRefused) -> None:
        """Forward a response to the requesting gateway, or drop it if that gateway has exited."""
        origin = response.origin
        if origin.node_id != self._node_id:
            self._links.send(origin.node_id, encode(response), kind=KIND_CONTROL)
            return
        to = Address(origin.role, origin.instance)
        is_of_this_start = origin.start_id == self._start_id
        if is_of_this_start and self._mailbox.incarnation_of(to) == origin.incarnation:
            self._mailbox.send(to, response)
