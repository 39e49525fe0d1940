"""The addresses of endpoints that have names; each attempt to connect gets one of them.

ZeroMQ would look names up in the thread of every connection, and take the first address only. Here a new attempt
looks the name up again. What is known serves meanwhile, unless it has just failed.
"""

from __future__ import annotations

from zetcd.name_lookup import NameLookups, in_url, is_address


def has_name(endpoint: str) -> bool:
    """Say whether an endpoint, as `zetcd.client.options` returns it, has to be looked up."""
    scheme, _, rest = endpoint.partition("://")
    return scheme == "tcp" and not is_address(rest.rpartition(":")[0].strip("[]"))


class EndpointNames:
    """The name of one endpoint at a time, and what is known of all."""

    def __init__(self, lookups: NameLookups | None = None) -> None:
        """Know nothing."""
        self.lookups = lookups or NameLookups()
        self._host = ""
        self._port = ""
        self._is_waiting = False
        #: Addresses of a name that have led to nothing since one did.
        self._failures: dict[str, int] = {}
        #: Why the name has no address; empty = it has, or is being looked up.
        self.error = ""

    def begin(self, endpoint: str) -> str:
        """Return where to connect for an endpoint; empty = it is being looked up, see `found`."""
        was_in_vain = self._is_waiting
        self._is_waiting, self.error = False, ""
        self._host = ""
        if not has_name(endpoint):
            return endpoint
        self._host, _, self._port = endpoint.removeprefix("tcp://").rpartition(":")
        self.lookups.start(self._host)
        if self._host in self.lookups.known and (was_in_vain or self._host not in self._failures):
            return self._next()
        self._is_waiting = True
        return ""

    def found(self) -> str:
        """Return where to connect, once the name that `begin` did not know is looked up; otherwise nothing."""
        for answer in self.lookups.answers():
            if self._is_waiting and answer.name == self._host:
                if not answer.addresses and self._host not in self.lookups.known:
                    self.error = f"cannot find {self._host}: {answer.error}"
                    return ""
                self._is_waiting = False
                return self._next()
        return ""

    def _next(self) -> str:
        addresses = self.lookups.known[self._host]
        failures = self._failures.get(self._host, 0)
        # Counted as a failure until it has worked.
        self._failures[self._host] = failures + 1
        return f"tcp://{in_url(addresses[failures % len(addresses)])}:{self._port}"

    def works(self) -> None:
        """Note that the address leads to a member."""
        failures = self._failures.pop(self._host, 0)
        if failures > 1:
            # The one that works comes first from now on.
            addresses = self.lookups.known[self._host]
            turn = (failures - 1) % len(addresses)
            self.lookups.known[self._host] = addresses[turn:] + addresses[:turn]
