"""Implements leader election between operator instances using a Kubernetes Lease.

Expiry is measured with the local clock, never with the timestamps in the Lease.

The Lease duration is four times the API call timeout. The holder starts calls only during the first half of that
period, so they finish before another operator can take over. If an unresponsive webhook is slowing down writes, the
holder extends the Lease before using a longer timeout.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
import time
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

import structlog

from zetcd.operator.effects.kube import CALL_SECONDS, SLOW_CALL_SECONDS, Kube, KubeError
from zetcd.operator.spec import Json

_NAME: Final = "zetcd-operator"
_CALLS_PER_DURATION: Final = 4
_RENEW_SECONDS: Final = 2


class Lease:
    """Acquires and renews the leader election Lease for this operator."""

    def __init__(self, kube: Kube, namespace: str) -> None:
        self._kube = kube
        self._namespace = namespace
        self._identity = f"{socket.gethostname()}_{secrets.token_hex(4)}"
        self._held_until = 0.0
        #: The most recently read or written resourceVersion, and the time at which it was first observed.
        self._observed_version = ("", 0.0)
        #: How long the Lease remains valid after its last update if another operator holds it, or 0 if no other
        #: operator does.
        self._foreign_lease_seconds = 0
        #: The number of times this operator has acquired the Lease. The operator never acts on state that it observed
        #: during an earlier term.
        self._terms = 0

    @property
    def term(self) -> int:
        """The number of the current leadership term, or 0 if this operator does not hold the Lease.

        The term number does not change as long as this operator holds the Lease without interruption.
        """
        return self._terms if time.monotonic() < self._held_until else 0

    async def maintain(self) -> None:
        """Acquire the Lease and keep renewing it indefinitely."""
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
                log.info("acquired the operator's leader lease", identity=self._identity)
            await asyncio.sleep(_RENEW_SECONDS)

    async def _attempt(self) -> None:
        # The current holder does not need to read the Lease first, because its write will be rejected if the Lease has
        # changed.
        exists = bool(self.term) or await self._read()
        began, now = time.monotonic(), datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        if began - self._observed_version[1] < self._foreign_lease_seconds:
            return
        call = SLOW_CALL_SECONDS if self._may_have_slow_calls() else CALL_SECONDS
        duration = _CALLS_PER_DURATION * call
        # Lower `covered_seconds` before shortening the Lease, in case the response to that write is lost.
        self._kube.covered_seconds = min(self._kube.covered_seconds, call)
        self._held_until = min(self._held_until, began + duration / 2)
        spec = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": duration,
            "renewTime": now,
        }
        if exists:
            written = await self._write(spec)
        else:
            written = await self._kube.create(
                "Lease", self._namespace, {"metadata": {"name": _NAME}, "spec": spec}
            )
        self._observed_version = (written["metadata"]["resourceVersion"], began)
        self._foreign_lease_seconds = 0
        self._terms += not self.term
        self._held_until = began + duration / 2
        self._kube.covered_seconds = call

    def _may_have_slow_calls(self) -> bool:
        until = self._kube.slow_until
        return bool(until) and time.monotonic() < until + SLOW_CALL_SECONDS

    async def _read(self) -> bool:
        """Read the Lease to see who holds it, and return whether the Lease exists.

        A deleted Lease is still treated as held until it would have expired.
        """
        found = await self._kube.get("Lease", self._namespace, _NAME)
        if found is not None and found["metadata"]["resourceVersion"] != self._observed_version[0]:
            self._observed_version = (found["metadata"]["resourceVersion"], time.monotonic())
            is_taken = found["spec"].get("holderIdentity") not in (None, "", self._identity)
            is_long = (
                found["spec"].get("leaseDurationSeconds", 0) > _CALLS_PER_DURATION * CALL_SECONDS
            )
            call = SLOW_CALL_SECONDS if is_long else CALL_SECONDS
            self._foreign_lease_seconds = _CALLS_PER_DURATION * call if is_taken else 0
        return found is not None

    async def _write(self, spec: Json) -> Json:
        patch = {"metadata": {"resourceVersion": self._observed_version[0]}, "spec": spec}
        return await self._kube.patch("Lease", self._namespace, _NAME, patch)

    async def release(self) -> None:
        """Release the Lease so another operator can take over immediately, unless a slow write may be in flight."""
        if self.term and not self._may_have_slow_calls():
            self._held_until = 0
            with suppress(KubeError):
                await self._write({"holderIdentity": None})
