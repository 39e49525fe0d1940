"""Checks that a peer's certificate matches its source address, as etcd does.

A certificate with no subject alternative names is accepted from any address. Host names in the certificate are resolved
through DNS. During a DNS outage, the most recent results are reused so that known members can still connect.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Final

from zetcd.common.name_lookup import LookupResult, NameLookups, Resolve, is_address, look_up
from zetcd.runtime.tls.contexts import PeerCertificate, alternative_names, is_for_host

#: The timeout for a DNS lookup.
_LOOKUP_SECONDS: Final = 2.0
#: How long to wait for a lookup before falling back to the cached result, if there is one.
_FALLBACK_SECONDS: Final = 0.5


class NameCache:
    """A resolver that performs a fresh lookup for every request and uses cached results only as a fallback.

    Each instance must be used from a single event loop.

    If a name has been resolved before, the caller waits only briefly for the new result.

    This class avoids the event loop's built-in resolver, because a few hung lookups would exhaust its small thread
    pool.
    """

    def __init__(self, resolve: Resolve = look_up) -> None:
        """Start with an empty cache. The event loop is not used until the first lookup."""
        self._lookups = NameLookups(resolve)
        self._waiting: dict[str, list[asyncio.Future[LookupResult]]] = {}
        self._is_listening = False

    async def find(self, name: str) -> tuple[str, ...]:
        """Resolve a host name to its addresses. This can be slow if the name servers are slow to respond.

        Raises:
            OSError: the name could not be resolved and there is no cached result.
        """
        if is_address(name):
            return (name,)
        return await self.lookup(name)

    def cached(self, name: str) -> tuple[str, ...]:
        """Return the cached result for a name without performing a lookup."""
        return self._lookups.known.get(name, ())

    async def lookup(self, query: str) -> tuple[str, ...]:
        """Run a forward or reverse lookup with the configured resolver. Raise the same errors as `find`."""
        loop = asyncio.get_running_loop()
        if not self._is_listening:
            self._is_listening = True
            loop.add_reader(self._lookups.fileno(), self._receive_results)
        future: asyncio.Future[LookupResult] = loop.create_future()
        self._waiting.setdefault(query, []).append(future)
        self._lookups.start(query)
        known = self.cached(query)
        try:
            async with asyncio.timeout(_FALLBACK_SECONDS if known else None):
                response = await future
        except TimeoutError:
            return known
        finally:
            self._forget(query, future)
        if not response.addresses and not known:
            raise OSError(f"lookup {query}: {response.error}")
        return response.addresses or known

    def _forget(self, query: str, future: asyncio.Future[LookupResult]) -> None:
        waiting = self._waiting.get(query, [])
        if future in waiting:
            waiting.remove(future)
        if not waiting:
            self._waiting.pop(query, None)

    def _receive_results(self) -> None:
        for response in self._lookups.results():
            for future in self._waiting.pop(response.name, ()):
                if not future.done():
                    future.set_result(response)

    def close(self) -> None:
        """Stop waiting for lookup results."""
        if self._is_listening:
            asyncio.get_running_loop().remove_reader(self._lookups.fileno())
        self._lookups.close()


def name_of(address: str) -> tuple[str, ...]:
    """Perform a reverse DNS lookup on an address. This may block for a long time.

    Raises:
        OSError: the address has no host name, or no name server responded.
    """
    return (socket.getnameinfo((address, 0), socket.NI_NAMEREQD)[0],)


class PeerNames:
    """Checks certificates against peer addresses. Each instance must be used from a single event loop."""

    def __init__(self, names: NameCache) -> None:
        self._names = names
        self._addresses = NameCache(name_of)

    async def refusal(self, certificate: PeerCertificate, address: str) -> str:
        """Return etcd's error text if a certificate does not match ``address``, or an empty string if it does."""
        names = alternative_names(certificate, "DNS")
        addresses = alternative_names(certificate, "IP Address")
        if not names and not addresses:
            return ""
        if addresses and is_for_host(certificate, address):
            return ""
        if not names:
            return f"x509: certificate is valid for {', '.join(addresses)}, not {address}"
        try:
            async with asyncio.timeout(_LOOKUP_SECONDS):
                if await self._matches_any(certificate, names, address):
                    return ""
        except TimeoutError:
            pass
        quoted = " ".join(f'"{name}"' for name in names)
        return f'tls: "{address}" does not match any of DNSNames [{quoted}]'

    async def _matches_any(
        self, certificate: PeerCertificate, names: tuple[str, ...], address: str
    ) -> bool:
        """Return whether any of the names matches the address. Forward and reverse lookups run concurrently."""
        queries = [self._has_name(certificate, address)]
        queries += [self._resolves_to(name, address) for name in names]
        tasks = [asyncio.ensure_future(each) for each in queries]
        try:
            for response in asyncio.as_completed(tasks):
                if await response:
                    return True
        finally:
            for task in tasks:
                task.cancel()
        return False

    async def _has_name(self, certificate: PeerCertificate, address: str) -> bool:
        try:
            found = await self._addresses.lookup(address)
        except OSError:
            return False
        return any(is_for_host(certificate, name) for name in found)

    async def _resolves_to(self, name: str, address: str) -> bool:
        try:
            return address in await self._names.find(name)
        except OSError:
            return False

    def close(self) -> None:
        """Stop waiting for lookup results."""
        self._addresses.close()
