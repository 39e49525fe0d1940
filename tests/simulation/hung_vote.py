"""Makes a candidate's disk hang at the worst time, between the pre-vote and persisting its vote.

The candidate has moved to the next term without any other member knowing. It now ignores the healthy leader, and
deposes that leader once the disk recovers.
"""

from __future__ import annotations

from typing import Final

from tests.simulation.network import Network
from tests.simulation.node import SimulatedNode
from tests.simulation.world import World
from zetcd.actors.actor import WAL
from zetcd.common.scalars import NodeID
from zetcd.messages.raft import PeerMessage, PreVoteResp

#: Reconnect the leader if no pre-vote is granted within this time, which means that no other member exists or can
#: become leader.
_SILENCE_SECONDS_MAX: Final = 3.0


def hang_after_pre_vote(
    world: World, nodes: list[SimulatedNode], network: Network, seconds: float
) -> None:
    """Isolate the leader until a member is granted a pre-vote, then stall that member's disk for the given time."""
    leader = max(nodes, key=lambda node: node.led_term)
    links = [link for pair, link in network.links.items() if leader.node_id in pair]
    for link in links:
        link.is_cut = True

    def mend() -> None:
        for link in links:
            link.is_cut = False

    def sprung(sender: NodeID, message: PeerMessage) -> bool:
        del sender
        if not isinstance(message, PreVoteResp) or message.rejected:
            return False
        mend()
        (candidate,) = [node for node in nodes if node.node_id == message.to]
        world.note("hung vote", f"{candidate.name} {seconds:.3f} s")
        candidate.pause(WAL, seconds)
        return True

    network.snares.append(sprung)
    world.after(_SILENCE_SECONDS_MAX, mend)
