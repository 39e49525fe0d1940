"""Tracks a session's watches across reconnects, assigns their stream ids, and builds their frames.

The session is responsible for reporting when a connection is ready or lost, and for handling rejected watches.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from zetcd.client.watch_stream import WatchStream
from zetcd.errors import ZetcdError
from zetcd.messages.client import FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.watch import WatchCloseRequest, WatchProgressRequest, WatchResponse

_WATCH: Final = int(FrameType.WATCH)
_CREDIT: Final = int(FrameType.CREDIT)


def has_ordered_progress(etcd_version: str) -> bool:
    """Return whether an etcd API server of this version never reports progress ahead of pending events."""
    return [int(each) for each in re.findall(r"\d{1,9}", etcd_version)[:3]] >= [3, 5, 13]


class SessionWatches:
    """A session's active watches. Every watch in ``streams`` is also in ``active``."""

    def __init__(self, outbox: list[bytes], new_id: Callable[[], int]) -> None:
        """Create an empty set of watches.

        Frames are appended to the session's ``outbox``, and ``new_id`` allocates stream ids.
        """
        self._outbox = outbox
        self._new_id = new_id
        #: All active watches, oldest first.
        self.active: dict[WatchStream, None] = {}
        #: The watches that are open on the current connection, keyed by stream id.
        self.streams: dict[int, WatchStream] = {}
        #: The watches that have data to read or have just opened. The adapter removes them from this list.
        self.woken: list[WatchStream] = []

    def open(self, stream: WatchStream) -> None:
        """Open a watch stream on the current connection."""
        request = stream.open(self._new_id())
        self.streams[stream.stream_id] = stream
        self._outbox.append(pack_frame(_WATCH, stream.stream_id, encode(request)))

    def received(self, stream: WatchStream, response: WatchResponse) -> None:
        """Update the session state after a response has been delivered to ``stream``."""
        if stream.error is not None:
            self._end(stream)
        elif stream.is_progress_wanted and stream.is_created:
            stream.is_progress_wanted = False
            self.request_progress(stream)
        elif not response.events:
            self.grant(stream)
        self.woken.append(stream)

    def grant(self, stream: WatchStream) -> None:
        """Send the server any flow-control credit that the stream has accumulated."""
        credit = stream.credit()
        if credit is not None:
            self._outbox.append(pack_frame(_CREDIT, stream.stream_id, encode(credit)))

    def request_progress(self, stream: WatchStream) -> None:
        """Request a progress notification. The server ignores the request while the watch is catching up."""
        if stream.stream_id and stream.is_created:
            stream.progress_requests_count += 1
            self._send_progress_request(stream)
        else:
            stream.is_progress_wanted = True

    def request_idle_progress(self) -> None:
        """Request progress notifications for idle watches."""
        for stream in self.streams.values():
            if stream.is_progress_due():
                self._send_progress_request(stream)

    def _send_progress_request(self, stream: WatchStream) -> None:
        body = encode(WatchProgressRequest(stream.stream_id))
        self._outbox.append(pack_frame(_WATCH, stream.stream_id, body))

    def close(self, stream: WatchStream) -> None:
        """Close a watch. Responses that have already been received can still be read."""
        stream.is_closed = True
        self._end(stream)

    def _end(self, stream: WatchStream) -> None:
        self.active.pop(stream, None)
        if self.streams.pop(stream.stream_id, None) is not None:
            body = encode(WatchCloseRequest(stream.stream_id))
            self._outbox.append(pack_frame(_WATCH, stream.stream_id, body))
        stream.suspend(stream.last_error)

    def fail(self, stream: WatchStream, error: ZetcdError) -> None:
        """Fail a watch that is not currently open, reporting ``error`` to its reader."""
        stream.error = error
        self.active.pop(stream, None)
        self.woken.append(stream)

    def suspend(self, error: ZetcdError) -> None:
        """Suspend all watches after a disconnect, until the session reconnects."""
        self.streams.clear()
        for stream in self.active:
            stream.suspend(error)
