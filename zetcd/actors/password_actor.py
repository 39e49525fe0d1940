"""Verifies and hashes passwords in a separate process, because bcrypt would block other actors for too long.

The password actor runs at low priority and stores no user data, since the gateways send the hash along with the
password. If the actor dies, the gateways resend their requests once it has restarted.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial
from typing import Final

import bcrypt

from zetcd.actors.actor import SUPERVISOR, Actor, gateway_addresses
from zetcd.actors.run import ActorContext
from zetcd.config import Config
from zetcd.core.auth.password_queue import PasswordQueue
from zetcd.errors import RequestTooManyRequests, Timeout
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import (
    ActorGone,
    Hello,
    MetricSample,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
    Shutdown,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.mailbox import Address, Mailbox
from zetcd.runtime.processes.workers import Workers, usable_cores
from zetcd.runtime.sockets.inlet import Pollable
from zetcd.telemetry.metrics.histogram import Histogram
from zetcd.telemetry.metrics.samples import histogram_sample

_Inbox = Hello | Shutdown | ActorGone | PasswordCheck | PasswordHash
#: The decoder for the messages that this actor can receive.
INBOX: Final = UnionDecoder(_Inbox)

#: As in Go, bcrypt uses only this many bytes of a password. The Python library rejects longer input.
_PASSWORD_BYTES_MAX: Final = 72
_BCRYPT_HASH: Final = re.compile(rb"\$2[aby]\$(0[4-9]|[12]\d|3[01])\$[./A-Za-z0-9]{53}")
_SECONDS: Final = "zetcd_auth_bcrypt_seconds"
#: A dummy salt and digest that do not match any password, used for unknown users.
_DUMMY_HASH: Final = b"$" + b"." * 53


def neighbours(config: Config, _instance: int) -> tuple[Address, ...]:
    """Return the addresses of the supervisor and of the gateways that send password requests."""
    return (SUPERVISOR, *gateway_addresses(config))


def hash_of(password: str, cost: int) -> bytes:
    """Hash a new password in the same format as etcd."""
    return bcrypt.hashpw(password.encode(), bcrypt.gensalt(cost, prefix=b"2a"))


def verify_password(password: str, password_hash: bytes, cost: int) -> bool:
    """Check a password against its hash.

    If there is no hash, run a dummy check that takes as long as a real one at the given bcrypt ``cost``.
    """
    is_hash = _BCRYPT_HASH.fullmatch(password_hash) is not None
    stored = password_hash if is_hash else b"$2a$%02d" % cost + _DUMMY_HASH
    try:
        return bcrypt.checkpw(password.encode()[:_PASSWORD_BYTES_MAX], stored) and is_hash
    except ValueError:
        # An imported hash can look valid but have a salt that bcrypt rejects.
        return is_hash and verify_password(password, b"", cost)


def _hash_to_store(query: PasswordHash, cost: int) -> bytes:
    """Return the stored hash if neither the password nor the cost has changed, and a new hash otherwise.

    The new hash is always computed, so that the response time does not reveal whether the password matched.
    """
    stored, new = query.password_hash, hash_of(query.password, cost)
    # Setting a password again is the only way to change its cost, and checking a higher cost could take hours.
    has_same_cost = stored[4:6] == new[4:6]
    return stored if has_same_cost and verify_password(query.password, stored, cost) else new


def _compute_responses(queries: Sequence[PasswordCheck | PasswordHash], cost: int) -> list[Message]:
    """Compute the responses to a group of identical requests. This runs in a worker."""
    first = queries[0]
    if isinstance(first, PasswordHash):
        return [PasswordHashed(first.request_id, _hash_to_store(first, cost))]
    is_right = verify_password(first.password, first.password_hash, cost)
    return [PasswordChecked(each.request_id, is_right) for each in queries]


class PasswordActor(Actor):
    """Verifies and hashes passwords, giving each worker one job per event loop iteration."""

    def __init__(self, mailbox: Mailbox, clock: Clock, cost: int, workers: int = 1) -> None:
        """``cost`` is the bcrypt cost to use for new hashes."""
        super().__init__(mailbox, clock)
        self._cost = cost
        self._workers = Workers(workers)
        self._queue: PasswordQueue[Address] = PasswordQueue()
        self._refused_count = 0
        self._seconds = Histogram.of(_SECONDS)

    def handle(self, sender: Address, message: Message, now: float) -> None:
        """Queue a request."""
        if not isinstance(message, (PasswordCheck, PasswordHash)):
            return
        for to, query in self._queue.add(sender, message):
            self._refused_count += 1
            self._refuse(to, query, RequestTooManyRequests.number)

    def advance(self, now: float) -> None:
        """Process the next queued requests, skipping any whose deadline has passed."""
        self.become_ready()
        turns = [self._next_job(now) for _ in range(self._workers.count)]
        turns = [each for each in turns if each]
        jobs = [
            partial(_compute_responses, [query for _, query in each], self._cost) for each in turns
        ]
        for turn, responses in zip(turns, self._workers.run(jobs), strict=True):
            for (sender, _), response in zip(turn, responses, strict=True):
                self.mailbox.send(sender, response)
            self._seconds.observe(self.clock.now() - now)

    def _next_job(self, now: float) -> list[tuple[Address, PasswordCheck | PasswordHash]]:
        waiting = []
        for sender, query in self._queue.take():
            if query.deadline <= now:
                self._refuse(sender, query, Timeout.number)
            else:
                waiting.append((sender, query))
        return waiting

    def _refuse(self, to: Address, query: PasswordCheck | PasswordHash, error: int) -> None:
        kind = PasswordHashed if isinstance(query, PasswordHash) else PasswordChecked
        self.mailbox.send(to, kind(query.request_id, error=error))

    def wait_seconds(self, now: float) -> float:
        """Return how long the event loop may sleep, which is 0 if any requests are queued."""
        return 0.0 if len(self._queue) else super().wait_seconds(now)

    def close(self) -> None:
        self._workers.close()

    def facts(self) -> tuple[tuple[str, str], ...]:
        return (
            ("answered", str(sum(self._seconds.counts))),
            ("refused", str(self._refused_count)),
            ("waiting", str(len(self._queue))),
        )

    def metrics(self) -> tuple[MetricSample, ...]:
        """Return the latency histogram for password operations."""
        return (histogram_sample(_SECONDS, self._seconds),)


def build(setting: ActorContext) -> tuple[Actor, Sequence[Pollable]]:
    """Build the actor, which needs no sockets other than its mailbox."""
    config = setting.config
    workers = config.password_workers or usable_cores()
    return PasswordActor(setting.mailbox, setting.clock, config.bcrypt_cost, workers), ()
