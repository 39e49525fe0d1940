"""Whether a member's certificate is for the address that it connects from, as etcd asks.

One without alternative names is for any. Host names are looked up. While no name server answers, the last
answer counts: members that were welcome before it fell silent stay so.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Final

from zetcd.runtime.peers.name_cache import NameCache
from zetcd.runtime.tls.contexts import PeerCertificate, alternative_names, is_for_host

#: An answer that takes longer counts as none.
_LOOKUP_SECONDS: Final = 2.0


def name_of(address: str) -> tuple[str, ...]:
    """Return the name of an address; this may take very long.

    Raises:
        OSError: it has none, or no name server answers.
    """
    return (socket.getnameinfo((address, 0), socket.NI_NAMEREQD)[0],)


class PeerNames:
    """Compares certificates with addresses, for one event loop."""

    def __init__(self, names: NameCache) -> None:
        """Look names up through ``names``."""
        self._names = names
        self._addresses = NameCache(name_of)

    async def refusal(self, certificate: PeerCertificate, address: str) -> str:
        """Return why a certificate is not for ``address``, in etcd's words; empty = it is."""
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
                if await self._is_any(certificate, names, address):
                    return ""
        except TimeoutError:
            pass
        quoted = " ".join(f'"{name}"' for name in names)
        return f'tls: "{address}" does not match any of DNSNames [{quoted}]'

    async def _is_any(
        self, certificate: PeerCertificate, names: tuple[str, ...], address: str
    ) -> bool:
        """Ask for the name of the address and for the addresses of the names, all at once."""
        questions = [self._has_name(certificate, address)]
        questions += [self._leads_to(name, address) for name in names]
        tasks = [asyncio.ensure_future(each) for each in questions]
        try:
            for answer in asyncio.as_completed(tasks):
                if await answer:
                    return True
        finally:
            for task in tasks:
                task.cancel()
        return False

    async def _has_name(self, certificate: PeerCertificate, address: str) -> bool:
        try:
            found = await self._addresses.ask(address)
        except OSError:
            return False
        return any(is_for_host(certificate, name) for name in found)

    async def _leads_to(self, name: str, address: str) -> bool:
        try:
            return address in await self._names.find(name)
        except OSError:
            return False

    def close(self) -> None:
        """Stop to listen for answers."""
        self._addresses.close()
