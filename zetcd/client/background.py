"""Runs a recipe's background loop in a thread. `zetcd.client.async_background` is the asyncio equivalent."""

from __future__ import annotations

import threading
from collections.abc import Callable

from zetcd.client.forks import OwnerProcess, wait_in_process
from zetcd.client.log import logger


class Background:
    """A daemon thread that supports cooperative shutdown."""

    def __init__(
        self, name: str, loop: Callable[[], None], on_end: Callable[[], None] = lambda: None
    ) -> None:
        """Prepare to run ``loop``, which must return once `is_stopped` is true. However it ends, ``on_end`` follows."""
        self._name = name
        self._loop = loop
        self._on_end = on_end
        self.owner = OwnerProcess()
        self.is_stopped = False
        #: For work that the loop and its owner must not do at the same time. It is reentrant for signal handlers.
        self.mutex = threading.RLock()
        # Import logging before starting the thread. If the process forked while the thread was importing it, the child
        # would inherit a held import lock.
        logger()

    def start(self) -> None:
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name=self._name, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        try:
            self._loop()
        finally:
            if not self.owner.is_parent:
                self._on_end()

    def call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Pause the background thread, and then call ``callback`` in it."""
        self.pause(seconds)
        callback()

    def restart_in_child(self, prepare: Callable[[], None]) -> None:
        """Call ``prepare`` and restart the loop in a forked child, since threads do not survive a fork."""

        def restart() -> None:
            prepare()
            self.start()

        self.owner.take_over(restart)

    def pause(self, seconds: float) -> None:
        """Pause the background loop for ``seconds``, waking early if it is stopped."""
        wait_in_process(self._stopping, seconds)

    def stop(self) -> None:
        """Stop the background loop, waiting for any in-flight request to complete."""
        self.is_stopped = True
        if not self.owner.is_parent:
            self._stopping.set()
            if self._thread is not threading.current_thread():
                self._thread.join()
