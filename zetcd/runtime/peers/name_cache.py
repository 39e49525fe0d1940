"""Lookups of names on an event loop: nobody waits long for a name server that was quick before.

The event loop's own lookups share a few threads, so that a few names that hang would stop all others.
"""

from __future__ import annotations

import asyncio
from typing import Final

from zetcd.name_lookup import NameAnswer, NameLookups, Resolve, is_address, look_up

#: After this the last answer is used, if there is one.
_PATIENCE_SECONDS: Final = 0.5


class NameCache:
    """Asks again each time, and falls back on what it knows; for one event loop."""

    def __init__(self, resolve: Resolve = look_up) -> None:
        """Know no name; begin to listen for answers with the first question."""
        self._lookups = NameLookups(resolve)
        self._waiting: dict[str, list[asyncio.Future[NameAnswer]]] = {}
        self._is_listening = False

    async def find(self, name: str) -> tuple[str, ...]:
        """Return where a name leads; this may take as long as name servers take.

        Raises:
            OSError: nowhere, as far as anybody knows.
        """
        if is_address(name):
            return (name,)
        return await self.ask(name)

    def known(self, name: str) -> tuple[str, ...]:
        """Return the last answer for a name, without asking."""
        return self._lookups.known.get(name, ())

    async def ask(self, question: str) -> tuple[str, ...]:
        """Return the answer to a question that is no host; raises as `find`."""
        loop = asyncio.get_running_loop()
        if not self._is_listening:
            self._is_listening = True
            loop.add_reader(self._lookups.fileno(), self._take_answers)
        future: asyncio.Future[NameAnswer] = loop.create_future()
        self._waiting.setdefault(question, []).append(future)
        self._lookups.start(question)
        known = self.known(question)
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS if known else None):
                answer = await future
        except TimeoutError:
            return known
        finally:
            self._forget(question, future)
        if not answer.addresses and not known:
            raise OSError(f"lookup {question}: {answer.error}")
        return answer.addresses or known

    def _forget(self, question: str, future: asyncio.Future[NameAnswer]) -> None:
        waiting = self._waiting.get(question, [])
        if future in waiting:
            waiting.remove(future)
        if not waiting:
            self._waiting.pop(question, None)

    def _take_answers(self) -> None:
        for answer in self._lookups.answers():
            for future in self._waiting.pop(answer.name, ()):
                if not future.done():
                    future.set_result(answer)

    def close(self) -> None:
        """Stop to listen for answers."""
        if self._is_listening:
            asyncio.get_running_loop().remove_reader(self._lookups.fileno())
        self._lookups.close()
