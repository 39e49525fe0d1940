"""Tests for checking that a peer's certificate matches the address it connects from."""

from __future__ import annotations

import asyncio
import threading

import pytest

from zetcd.runtime.peers.names import NameCache, PeerNames
from zetcd.runtime.tls.contexts import PeerCertificate


def resolve(name: str) -> tuple[str, ...]:
    """Resolve only "localhost", so that the tests never query a DNS server."""
    if name != "localhost":
        raise OSError(f"{name} is not known")
    return ("127.0.0.1",)


def certificate(*names: tuple[str, str]) -> PeerCertificate:
    return {"subjectAltName": names}


@pytest.mark.parametrize(
    ("names", "refusal"),
    [
        ((), ""),
        ((("IP Address", "127.0.0.1"),), ""),
        ((("IP Address", "10.0.0.1"), ("IP Address", "127.0.0.1")), ""),
        (
            (("IP Address", "10.0.0.1"), ("IP Address", "10.0.0.2")),
            "x509: certificate is valid for 10.0.0.1, 10.0.0.2, not 127.0.0.1",
        ),
        # DNS names are resolved to addresses.
        ((("DNS", "localhost"),), ""),
        ((("IP Address", "10.0.0.1"), ("DNS", "localhost")), ""),
        (
            (("DNS", "nobody.invalid"), ("DNS", "a..b")),
            'tls: "127.0.0.1" does not match any of DNSNames ["nobody.invalid" "a..b"]',
        ),
    ],
)
def test_the_rules_are_etcds(names: tuple[tuple[str, str], ...], refusal: str) -> None:
    async def ask() -> str:
        cache = NameCache(resolve)
        checks = PeerNames(cache)
        try:
            return await checks.refusal(certificate(*names), "127.0.0.1")
        finally:
            checks.close()
            cache.close()

    assert asyncio.run(ask()) == refusal


# --- name cache -----------------------------------------------------------------------------------


class NameServer:
    def __init__(self) -> None:
        self.answers = threading.Event()
        self.answers.set()
        self.addresses: tuple[str, ...] = ("10.0.0.7",)

    def resolve(self, name: str) -> tuple[str, ...]:
        self.answers.wait(60)
        if not self.addresses:
            raise OSError(f"{name} is not known")
        return self.addresses


def test_the_newest_answer_counts_and_without_one_the_last() -> None:
    async def scenario() -> None:
        server = NameServer()
        cache = NameCache(server.resolve)
        assert await cache.find("10.9.9.9") == ("10.9.9.9",)
        assert await cache.find("db") == ("10.0.0.7",)
        server.addresses = ("10.0.0.8",)
        first, second = await asyncio.gather(cache.find("db"), cache.find("db"))
        assert first == second == ("10.0.0.8",)
        server.answers.clear()
        assert await cache.find("db") == ("10.0.0.8",), "a silent server"
        unknown = asyncio.ensure_future(cache.find("other"))
        assert await cache.find("db") == ("10.0.0.8",), "one that hangs stops no other"
        assert not unknown.done()
        server.addresses = ()
        server.answers.set()
        with pytest.raises(OSError, match="other is not known"):
            await unknown
        assert await cache.find("db") == ("10.0.0.8",), "a server that has forgotten it"
        cache.close()

    asyncio.run(asyncio.wait_for(scenario(), 60))
