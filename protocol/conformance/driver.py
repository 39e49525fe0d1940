"""Controls a client's driver process by exchanging commands and responses as lines of JSON."""

from __future__ import annotations

import asyncio
import itertools
import json
from collections.abc import Sequence
from typing import Any


class Driver:
    """A driver process, which can be reused for many dialogues."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process
        self._ids = itertools.count(1)
        self._answers: dict[int, asyncio.Future[dict[str, Any]]] = {}
        #: The reason why the driver can no longer respond, or an empty string while it still can.
        self._end = ""
        self.has_answered = False
        self._listening = asyncio.create_task(self._listen())

    @classmethod
    async def start(cls, command: Sequence[str]) -> Driver:
        """Start a driver."""
        pipe = asyncio.subprocess.PIPE
        return cls(
            await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, limit=1 << 24)
        )

    @property
    def pid(self) -> int:
        """The driver's process id."""
        return self._process.pid

    def tell(self, do: str, **arguments: object) -> asyncio.Future[dict[str, Any]]:
        """Send a command and return a future for its response."""
        number = next(self._ids)
        answer = self._answers[number] = asyncio.get_running_loop().create_future()
        if self._end:
            self._give_up()
            return answer
        assert self._process.stdin is not None
        line = json.dumps({"id": number, "do": do, **arguments})
        self._process.stdin.write(line.encode() + b"\n")
        return answer

    async def _listen(self) -> None:
        assert self._process.stdout is not None
        async for line in self._process.stdout:
            try:
                answer = json.loads(line)
                waiting = self._answers.pop(answer["id"], None)
            except ValueError, TypeError, KeyError:
                self._end = f"the driver writes what is no answer: {line[:200]!r}"
                break
            self.has_answered = True
            if waiting is not None and not waiting.done():
                waiting.set_result(answer)
        self._end = self._end or "the driver has ended"
        self._give_up()

    def _give_up(self) -> None:
        for waiting in self._answers.values():
            if not waiting.done():
                # Omit the outcome, so that a crash is not mistaken for an error that the dialogue expects.
                waiting.set_result({"error": {"text": self._end}})

    async def stop(self) -> None:
        """Stop the driver by closing its standard input."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            await asyncio.wait_for(self._process.wait(), 5)
        except TimeoutError:
            self._process.kill()
            await self._process.wait()
        await self._listening
