"""Schedules bcrypt password checks, each of which takes tens of milliseconds of CPU time.

Client addresses are served round-robin, as are the users at each address. As a result, a client that is guessing
passwords delays another client's login by only one check, and cannot lock a user out. Hashing new passwords takes
priority, because those requests come from administrators. When many clients log in with the same user name and
password, they share a single check.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from zetcd.messages.node import PasswordCheck, PasswordHash

#: Maximum number of distinct password checks in the queue.
CHECKS_MAX: Final = 4096
#: Maximum number of distinct password checks that can be queued per user and client address.
CHECKS_OF_USER_MAX: Final = 4
#: Maximum number of logins that can share a single password check.
SHARING_MAX: Final = 20_000
#: Maximum number of new passwords waiting to be hashed.
HASHES_MAX: Final = 4096

#: A tuple of user name, password and password hash.
_Check = tuple[str, str, bytes]


class _Client:
    """The pending checks from one address, grouped by user in round-robin order."""

    def __init__(self) -> None:
        self.users: dict[str, deque[_Check]] = {}
        self.count = 0


class PasswordQueue[S]:
    """A queue of password checks and hash requests that are waiting for a worker. Their senders, `S`, are opaque."""

    def __init__(self) -> None:
        self._checks: dict[_Check, list[tuple[S, PasswordCheck]]] = {}
        #: The waiting clients, keyed by address, in round-robin order.
        self._clients: dict[str, _Client] = {}
        self._hashes: deque[tuple[S, PasswordHash]] = deque()

    def __len__(self) -> int:
        """Return the number of queued checks and hashes."""
        return len(self._checks) + len(self._hashes)

    def add(
        self, sender: S, query: PasswordCheck | PasswordHash
    ) -> list[tuple[S, PasswordCheck | PasswordHash]]:
        """Enqueue a request, and return any requests that were rejected because the queue is full.

        If the queue is full, one check is dropped from the address with the most pending checks.
        """
        if isinstance(query, PasswordHash):
            if len(self._hashes) >= HASHES_MAX:
                return [(sender, query)]
            self._hashes.append((sender, query))
            return []
        check = (query.user, query.password, query.password_hash)
        if check in self._checks:
            if len(self._checks[check]) >= SHARING_MAX:
                return [(sender, query)]
            self._checks[check].append((sender, query))
            return []
        client = self._clients.setdefault(query.client, _Client())
        waiting = client.users.setdefault(query.user, deque())
        if len(waiting) >= CHECKS_OF_USER_MAX:
            return [(sender, query)]
        waiting.append(check)
        client.count += 1
        self._checks[check] = [(sender, query)]
        return self._evict() if len(self._checks) > CHECKS_MAX else []

    def _evict(self) -> list[tuple[S, PasswordCheck | PasswordHash]]:
        address, client = max(reversed(self._clients.items()), key=lambda each: each[1].count)
        user = next(reversed(client.users))
        check = client.users[user].pop()
        client.count -= 1
        if not client.users[user]:
            del client.users[user]
        if not client.count:
            del self._clients[address]
        return [*self._checks.pop(check)]

    def take(self) -> list[tuple[S, PasswordCheck | PasswordHash]]:
        """Dequeue the next group of requests that share a bcrypt computation, or return [] if there is none."""
        if self._hashes:
            return [self._hashes.popleft()]
        if not self._clients:
            return []
        address = next(iter(self._clients))
        client = self._clients.pop(address)
        user = next(iter(client.users))
        waiting = client.users.pop(user)
        check = waiting.popleft()
        client.count -= 1
        if waiting:
            client.users[user] = waiting
        if client.count:
            self._clients[address] = client
        return [*self._checks.pop(check)]
