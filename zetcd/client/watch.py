"""The public watch object, and the runner that performs requests and watches on behalf of recipes."""

# Made from async_watch.py by tools/synchronous.py: change that file.

from __future__ import annotations

import time
from collections import deque
from collections.abc import Generator, Iterator
from typing import Self, cast

from msgspec.structs import replace

from zetcd.client.arguments import as_seconds
from zetcd.client.base import ClientBase
from zetcd.client.call import at_deadline
from zetcd.client.forks import OwnerProcess
from zetcd.client.recipe import CloseWatch, Emit, NextResponse, OpenWatch, Step, StepResult
from zetcd.client.watch_stream import WatchStream
from zetcd.common.scalars import Revision
from zetcd.errors import DeadlineExceeded, WatchCanceled, ZetcdError
from zetcd.messages.kv import Event
from zetcd.messages.watch import WatchCreateRequest, WatchResponse


class Watch:
    """An iterable stream of watch responses. After a reconnect, the watch resumes where it left off.

    Iteration raises `WatchCompacted` if the required history has been compacted, or another error if the server cancels
    the watch. Calling `close` stops the iteration. Only one thread or task may iterate at a time.
    """

    def __init__(self, client: ClientBase, stream: WatchStream) -> None:
        self._client = client
        self._stream = stream
        self._owner = OwnerProcess()
        #: The response that `events` is currently iterating over, along with its remaining events.
        self._current_response: WatchResponse | None = None
        self._unread: deque[Event] = deque()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[WatchResponse]:
        while not self._stream.is_closed:
            response = self.next()
            if response is not None:
                yield response

    def events(self) -> Iterator[Event]:
        """Iterate over individual events. If iteration stops early, the next call resumes from the same point."""
        while self._unread or not self._stream.is_closed:
            if self._unread:
                yield self._unread.popleft()
            elif (response := self.next()) is not None:
                self._current_response = response
                self._unread.extend(response.events)

    @property
    def is_closed(self) -> bool:
        """Whether `close` has been called."""
        return self._stream.is_closed

    @property
    def interruption(self) -> ZetcdError | None:
        """The latest error of the connection, while the watch waits to resume. Otherwise, None."""
        stream = self._stream
        has_ended = stream.is_closed or stream.error or self._client.is_closed
        return None if has_ended else stream.last_error

    @property
    def created_revision(self) -> Revision:
        """The store's revision when the watch was first created."""
        return self._stream.created_revision

    @property
    def next_revision(self) -> Revision:
        """The first revision that has not been fully read. To resume, start a new watch from this revision."""
        return self._unread[0].kv.mod_revision if self._unread else self._stream.unread_revision

    def next(self, timeout: float | None = None) -> WatchResponse | None:
        """Return the next response, or None if none arrives within ``timeout`` seconds.

        If no timeout is given, wait indefinitely.

        Raises:
            WatchCompacted: revisions that the watch has not received yet have been compacted.
            ZetcdError: the server canceled the watch.
        """
        self._check_process()
        client, stream = self._client, self._stream
        if self._unread and self._current_response is not None:
            rest = replace(self._current_response, events=tuple(self._unread))
            self._unread.clear()
            return rest
        until = time.monotonic() + as_seconds(timeout)
        while not stream.is_closed:
            with client._locked():
                now = client._now()
                try:
                    response = client._session.take(stream)
                finally:
                    client._flush()
            if response is not None or now >= until:
                return response
            client._wait_readable(stream, until)
        return None

    def wait_created(self, deadline: float) -> None:
        """Wait until the server has created the watch.

        Raises:
            ZetcdError: the server rejected the watch, or did not respond by ``deadline`` (monotonic seconds).
        """
        stream = self._stream
        while not stream.is_created and stream.error is None:
            if time.monotonic() >= deadline:
                cause = stream.last_error or self._client._session.last_error
                raise at_deadline(cause or DeadlineExceeded())
            self._client._wait_readable(stream, deadline, is_opening=True)
        # Errors that occur after the watch is created are deferred until all preceding responses have been read.
        if stream.error is not None and not stream.is_created:
            raise stream.error

    def wait_news(self, until: float) -> None:
        """Wait until the watch is ready to be read or the monotonic time ``until`` is reached."""
        self._check_process()
        self._client._wait_readable(self._stream, until)

    def request_progress(self) -> None:
        """Request a progress notification, which reports the revision up to which all events have been sent.

        The server ignores progress requests while the watch is catching up, so the request may need to be repeated.
        """
        self._check_process()
        with self._client._locked():
            self._client._session.watches.request_progress(self._stream)
            self._client._flush()

    def close(self) -> None:
        """Close the watch. This is safe to call while another thread or task is waiting on the watch."""
        if not self._owner.is_parent:
            with self._client._locked():
                self._client._end_watch(self._stream)

    def _check_process(self) -> None:
        if self._owner.is_parent:
            raise WatchCanceled("the watch was opened before a fork; reopen it in this process")


class WatchCalls(ClientBase):
    """Provides the client methods for opening watches and running recipes."""

    def open_watch(self, request: WatchCreateRequest, timeout: float | None = None) -> Watch:
        """Open the watch described by ``request``, and wait until the server has created it."""
        deadline = self._deadline(timeout)
        with self._locked():
            self._check_open()
            try:
                watch = Watch(self, self._session.watch(request, self._now()))
            finally:
                self._flush()
        try:
            watch.wait_created(deadline)
        except BaseException:
            watch.close()
            raise
        return watch

    def run[R](self, recipe: Generator[Step, StepResult, R], timeout: float | None = None) -> R:
        """Run a recipe from `zetcd.client.recipe` to completion. If no timeout is given, wait indefinitely."""
        deadline = None if timeout is None else time.monotonic() + as_seconds(timeout)
        runner = RecipeRunner(self, recipe, deadline)
        try:
            emitted = runner.advance()
            assert emitted is None, "a recipe that emits keys must be run with the observe() method"
            return cast(R, runner.outcome)
        finally:
            runner.close()

    def observe(self, recipe: Generator[Step, StepResult]) -> Iterator[Emit]:
        """Run a recipe, and yield the keys that it emits."""
        runner = RecipeRunner(self, recipe, None)
        try:
            while (emitted := runner.advance()) is not None:
                yield emitted
        finally:
            runner.close()


class RecipeRunner:
    """Executes a recipe's steps in sequence."""

    def __init__(
        self,
        client: WatchCalls,
        recipe: Generator[Step, StepResult, object],
        deadline: float | None,
    ) -> None:
        """Create a runner that stops waiting at ``deadline`` (monotonic seconds). None means no deadline."""
        self._client = client
        self._recipe = recipe
        self._deadline = deadline
        self._watch: Watch | None = None
        #: The recipe's return value, once it has finished.
        self.outcome: object = None

    def advance(self) -> Emit | None:
        """Run the recipe until its next `Emit` step and return that step. Return None when the recipe finishes."""
        result: StepResult = None
        error: ZetcdError | None = None
        while True:
            try:
                step = self._recipe.send(result) if error is None else self._recipe.throw(error)
            except StopIteration as stop:
                self.outcome = stop.value
                return None
            if isinstance(step, Emit):
                return step
            result = error = None
            try:
                result = self._perform(step)
            except ZetcdError as caught:
                error = caught

    def _perform(self, step: Step) -> StepResult:
        if isinstance(step, OpenWatch):
            self.close()
            self._watch = self._client.open_watch(step.request)
        elif isinstance(step, NextResponse):
            return self._next_response(step.seconds)
        elif isinstance(step, CloseWatch):
            self.close()
        elif not isinstance(step, Emit):
            return self._client.call_any(step)
        return None

    def _next_response(self, seconds: float) -> WatchResponse | None:
        assert self._watch is not None
        left = float("inf") if self._deadline is None else self._deadline - time.monotonic()
        response = self._watch.next(min(left, seconds))
        if response is None and self._watch.is_closed:
            raise WatchCanceled
        if response is None and left <= seconds:
            raise DeadlineExceeded("timed out waiting for an event")
        return response

    def close(self) -> None:
        """Close the recipe's watch if it is still open."""
        if self._watch is not None:
            self._watch.close()
            self._watch = None


__all__ = ["Watch", "WatchCalls"]
