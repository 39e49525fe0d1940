"""Lets one of several operators work, by a Lease. It trusts its own clock, never the times in the Lease."""

from __future__ import annotations

import asyncio
import secrets
import socket
import time
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

import structlog

from zetcd.operator.effects.kube import CALL_SECONDS, Kube, KubeError
from zetcd.operator.spec import Json

_NAME: Final = "zetcd-operator"
#: Another operator takes a Lease that has not changed for this time.
_DURATION_SECONDS: Final = 20
#: No call begins later after a renewal, so each has ended before another operator takes over.
_WORK_SECONDS: Final = _DURATION_SECONDS - 2 * CALL_SECONDS
_RENEW_SECONDS: Final = 2


class Lease:
    """This operator's attempts to hold the Lease."""

    def __init__(self, kube: Kube, namespace: str) -> None:
        """Hold nothing yet."""
        self._kube, self._namespace = kube, namespace
        self._identity = f"{socket.gethostname()}_{secrets.token_hex(4)}"
        self._held_until = 0.0
        #: The resourceVersion that was last read or written, and since when it is known.
        self._seen = ("", 0.0)
        self._is_taken = False
        #: Counts how often it was acquired. A world that was observed in an earlier term is not acted on.
        self._terms = 0

    @property
    def term(self) -> int:
        """A number that stays the same while the Lease is held without a break; 0 = it is not held."""
        return self._terms if time.monotonic() < self._held_until else 0

    async def keep(self) -> None:
        """Acquire and renew the Lease, for ever."""
        log = structlog.get_logger()
        while True:
            was_held = bool(self.term)
            try:
                await self._attempt()
            except KubeError as error:
                if error.code in (404, 409):
                    self._held_until = 0
                else:
                    log.warning("cannot renew the lease", error=str(error))
            if self.term and not was_held:
                log.info("this operator holds the lease, and works", identity=self._identity)
            await asyncio.sleep(_RENEW_SECONDS)

    async def _attempt(self) -> None:
        # The holder saves the read: its write is refused if the Lease has changed.
        exists = bool(self.term) or await self._read()
        began, now = time.monotonic(), datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        if self._is_taken and began - self._seen[1] < _DURATION_SECONDS:
            return
        spec = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": _DURATION_SECONDS,
            "renewTime": now,
        }
        if exists:
            written = await self._write(spec)
        else:
            written = await self._kube.create(
                "Lease", self._namespace, {"metadata": {"name": _NAME}, "spec": spec}
            )
        self._seen, self._is_taken = (written["metadata"]["resourceVersion"], began), False
        self._terms += not self.term
        self._held_until = began + _WORK_SECONDS

    async def _read(self) -> bool:
        """Note who holds the Lease; return whether it exists. One that is deleted stays taken for its time."""
        found = await self._kube.get("Lease", self._namespace, _NAME)
        if found is not None and found["metadata"]["resourceVersion"] != self._seen[0]:
            self._seen = (found["metadata"]["resourceVersion"], time.monotonic())
            self._is_taken = found["spec"].get("holderIdentity") not in (None, "", self._identity)
        return found is not None

    async def _write(self, spec: Json) -> Json:
        patch = {"metadata": {"resourceVersion": self._seen[0]}, "spec": spec}
        return await self._kube.patch("Lease", self._namespace, _NAME, patch)

    async def release(self) -> None:
        """Let another operator take over at once."""
        if self.term:
            self._held_until = 0
            with suppress(KubeError):
                await self._write({"holderIdentity": None})
