"""Defines the watch API, which groups watchers into streams in the same way as etcd's Watch service.

A client can open any number of streams, each with any number of watchers. The client identifies each stream with a
``stream_id`` that is unique within its session. Responses on a stream are sent in order, with ``sequence`` numbers
starting at 1, and only while the client has granted enough credit.
"""

from __future__ import annotations

from enum import IntEnum

from zetcd.common.scalars import Revision, WatchID
from zetcd.messages.base import Message
from zetcd.messages.kv import Event, ResponseHeader


class WatchFilter(IntEnum):
    """The event types that a watcher can filter out."""

    NOPUT = 0
    NODELETE = 1


class WatchCreateRequest(Message, frozen=True, tag=20):
    """Adds a watcher to a stream, opening the stream if it is not already open."""

    stream_id: int
    #: The key to watch. An empty key is treated as a single zero byte.
    key: bytes
    range_end: bytes = b""
    #: The first revision to deliver, or 0 to start at the next revision.
    start_revision: Revision = 0
    progress_notify: bool = False
    filters: tuple[WatchFilter, ...] = ()
    prev_kv: bool = False
    #: The watcher's id, or 0 to let the server choose one.
    watch_id: WatchID = 0
    fragment: bool = False
    #: Whether to close the stream if the member has no leader. See `NEED_LEADER`.
    need_leader: bool = False


class WatchCancelRequest(Message, frozen=True, tag=21):
    """Cancels a watcher. As in etcd, unknown watcher ids are ignored."""

    stream_id: int
    watch_id: WatchID


class WatchProgressRequest(Message, frozen=True, tag=22):
    """Requests a progress notification for the entire stream."""

    stream_id: int


class WatchCredit(Message, frozen=True, tag=23):
    """Grants the server more flow-control credit on a stream, which starts with `WATCH_CREDIT_INITIAL`."""

    stream_id: int
    #: The number of additional `WatchResponse` messages that the server may send.
    messages: int
    #: The number of additional response body bytes that the server may send.
    bytes: int


class WatchCloseRequest(Message, frozen=True, tag=24):
    """Closes a stream and cancels all of its watchers. No further responses are sent on the stream."""

    stream_id: int


class WatchResponse(Message, frozen=True, tag=84):
    """A message sent by the server on a watch stream. See WatchResponse in the etcd API reference."""

    #: The response header. All events up to the revision in this header have been delivered to the watcher. The
    #: revision is 0 if the watcher was canceled by a compaction.
    header: ResponseHeader
    #: The message's sequence number within the stream, starting at 1. A client that detects a gap must reconnect and
    #: resume from the revision where it left off.
    sequence: int
    #: The watcher's id, or -1 if this is a stream-wide progress notification or the response to a rejected create
    #: request.
    watch_id: WatchID
    created: bool = False
    canceled: bool = False
    #: If nonzero, the history that the watcher needed has been compacted, and the client can restart the watch from
    #: this revision.
    compact_revision: Revision = 0
    cancel_reason: str = ""
    #: Whether this response will be followed by more fragments for the same revision.
    fragment: bool = False
    events: tuple[Event, ...] = ()
