"""The proposals of one turn: they form one call of the core, and so one message to each peer."""

from __future__ import annotations

from collections.abc import Sequence

from zetcd.actors.raft.setting import error_number
from zetcd.messages.node import Propose, ProposeRefused
from zetcd.raft.raw_node import RawNode
from zetcd.runtime.mailbox import Address, Mailbox


class Proposals:
    """What the actors of this node have proposed since the last turn."""

    def __init__(self, mailbox: Mailbox, group_bytes_max: int) -> None:
        """Start empty; ``group_bytes_max`` is about what one call of the core may hold."""
        self._mailbox = mailbox
        self._group_bytes_max = group_bytes_max
        #: The proposals with their senders, in order.
        self.waiting: list[tuple[Address, Propose]] = []

    def forget(self, neighbour: Address) -> None:
        """Drop what a former incarnation of ``neighbour`` has proposed."""
        self.waiting = [each for each in self.waiting if each[0] != neighbour]

    def hand_over(self, core: RawNode) -> None:
        """Hand everything to the core, in as few calls as possible.

        What one call takes, a follower forwards in one frame: it must fit (`peer-frame-bytes-max`
        holds ``append-bytes-max`` and one more batch).
        """
        proposals, self.waiting = self.waiting, []
        group: list[tuple[Address, Propose]] = []
        size = 0
        for each in proposals:
            group.append(each)
            size += len(each[1].data)
            if size >= self._group_bytes_max:
                self._propose(core, group)
                group, size = [], 0
        if group:
            self._propose(core, group)

    def _propose(self, core: RawNode, group: Sequence[tuple[Address, Propose]]) -> None:
        refusal = core.propose([(proposal.entry_type, proposal.data) for _, proposal in group])
        if refusal is not None:
            error = error_number(refusal)
            for sender, proposal in group:
                self._mailbox.send(sender, ProposeRefused(proposal.batch_id, error))
