"""Messages between the watch actor, the apply actor and the gateways."""

from __future__ import annotations

from enum import IntEnum

from zetcd.common.scalars import Revision, Term, WatchID
from zetcd.messages.base import Message
from zetcd.messages.client import WatchRequest
from zetcd.messages.kv import Event
from zetcd.messages.watch import WatchCreateRequest, WatchCredit


class RevisionEvents(Message, frozen=True):
    """All events in a single revision, in sub-revision order."""

    revision: Revision
    events: tuple[Event, ...]


class EventBatch(Message, frozen=True, tag=190):
    """apply → watch: delivers the events from one committed LMDB transaction, in revision order.

    Each time the watch actor starts, it is first sent an empty batch to signal that the store is ready to be opened.
    """

    revisions: tuple[RevisionEvents, ...]
    current_revision: Revision
    compact_revision: Revision
    raft_term: Term


class WatchInterest(Message, frozen=True, tag=210):
    """watch → apply and raft: reports whether the member has any watchers.

    When there are no watchers, the apply actor does not send `EventBatch` messages, and the raft actor does not need to
    be notified of every commit immediately. This is the initial state each time an actor starts. When the first watcher
    is created, the apply actor sends an empty `EventBatch`. Event delivery resumes from the revision in that batch, and
    earlier events are read from LMDB.
    """

    is_wanted: bool


class JoinsFragments(IntEnum):
    """Whether a client joins fragments that it did not ask for."""

    YES = 0
    #: It gets fragments only if the alternative is an error.
    PROBABLY = 1
    UNKNOWN = 2


class WatchForward(Message, frozen=True, tag=191):
    """gateway → watch: forwards a client's watch stream requests in the order in which they were received.

    Only credit may overtake other requests.
    """

    session_id: int
    request: WatchRequest | WatchCredit
    #: A revision that the cluster is known to have reached. Responses never report a lower revision, and a watch that
    #: does not specify a start revision starts after this revision.
    revision: Revision = 0
    joins_fragments: JoinsFragments = JoinsFragments.YES


class WatchResume(Message, frozen=True):
    """The state needed to resume a watcher after the watch actor has restarted."""

    #: The client's original create request. The watcher's id is taken from the ``watch_id`` field of this struct, not
    #: from the request.
    create: WatchCreateRequest
    watch_id: WatchID
    #: The first revision that has not been delivered yet. It equals the header revision of the watcher's latest event
    #: response, plus one. If the watcher or its stream has received a progress notification since then, that
    #: notification's revision is used instead, again plus one. The value is never lower than ``create.start_revision``,
    #: which defaults to the revision following the ``created`` response.
    next_revision: Revision


class WatchRegister(Message, frozen=True, tag=208):
    """gateway → watch: restores a stream immediately after a restarted watch actor has sent `Hello`.

    The stream resumes where it left off. The watch actor does not reply or send a second ``created`` response. The
    gateway then uses `WatchForward` to resend any outstanding create and cancel requests before sending new ones.
    """

    session_id: int
    stream_id: int
    #: The sequence number of the stream's latest response, plus one.
    next_sequence: int
    #: The stream's remaining credit, computed as the total granted (including the initial credit) minus the amount
    #: used. It can be negative.
    credit_messages: int
    credit_bytes: int
    watchers: tuple[WatchResume, ...] = ()
    joins_fragments: JoinsFragments = JoinsFragments.YES


class WatchSessionClosed(Message, frozen=True, tag=192):
    """gateway → watch: reports that a client has disconnected and that its streams should be discarded."""

    session_id: int


class WatchConsumed(Message, frozen=True, tag=194):
    """gateway → watch: reports how many response body bytes the gateway has read, so that more can be sent.

    If either actor restarts, both count from 0 again.
    """

    body_bytes: int


class WatchRead(Message, frozen=True, tag=372):
    """gateway → watch, only on a member with little memory: reports which responses have left that memory.

    The first message announces the budget to a new watch actor, before any stream.
    """

    #: The gateway's budget for unread responses.
    budget_bytes: int
    #: Pairs of a session id and the number of response body bytes that its client has read since the last report.
    sessions: tuple[tuple[int, int], ...] = ()
    #: Those of the sessions whose clients were slow to read these bytes.
    slow_sessions: tuple[int, ...] = ()


class WatchRoomWanted(Message, frozen=True, tag=391):
    """watch → gateway: reports the size of the responses that lack room, except those of slow sessions."""

    body_bytes: int
    #: Whether a session has waited as long as it may, because the budget's margin is in use too.
    is_overdue: bool = False


class WatchDelivery(Message, frozen=True, tag=193):
    """watch → gateway: delivers encoded `WatchResponse` bodies for a single client, in order."""

    session_id: int
    #: A list of (stream id, encoded response) pairs.
    bodies: tuple[tuple[int, bytes], ...]


class WatchPositions(Message, frozen=True, tag=332):
    """watch → gateway, periodically: lists streams whose watchers have been sent all events up to ``revision``.

    It is skipped while the pipe is full, and applies only to streams whose sequence number matches.
    """

    revision: Revision
    compact_revision: Revision
    #: The session id, the stream id and the sequence number of the latest response, for each stream.
    streams: tuple[tuple[int, int, int], ...]
