"""Finds addresses that are advertised and not listened on.

That is no error: a proxy or a tunnel may stand between. Mostly it is a line that is missing.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.config.tree import Config
from zetcd.config.urls import CLIENT_SCHEMES, PEER_SCHEMES, HostPort, names_file, parse_url
from zetcd.errors import Problem

#: What is told, what is listened on, and who is told.
_PAIRS: Final = (
    ("initial-advertise-peer-urls", "listen-peer-urls", PEER_SCHEMES, "the other members"),
    ("advertise-client-urls", "listen-client-urls", CLIENT_SCHEMES, "clients"),
    ("advertise-native-client-urls", "listen-native-client-urls", ("tcp",), "native clients"),
)


def unreachable(config: Config) -> Iterator[Problem]:
    """Yield a problem for each list whose addresses nobody elsewhere can reach.

    Args:
        config: complete and without errors.
    """
    for told, listening, schemes, whom in _PAIRS:
        urls: tuple[str, ...] = getattr(config, told.replace("-", "_"))
        own = _addresses(getattr(config, listening.replace("-", "_")), schemes)
        remote = [
            each
            for each in _addresses(urls, schemes)
            if not each.is_loopback and not each.is_any_host
        ]
        if remote and own and all(each.is_loopback for each in own):
            scheme = urls[0].partition("://")[0]
            yield Problem(
                listening,
                ", ".join(getattr(config, listening.replace("-", "_"))),
                f"is on this machine only, but {told} sends {whom} to {remote[0].host}",
                f'set {listening} = ["{scheme}://0.0.0.0:{remote[0].port}"], '
                "unless something forwards connections",
            )


def _addresses(urls: Sequence[str], schemes: tuple[str, ...]) -> list[HostPort]:
    return [parse_url(url, schemes) for url in urls if not names_file(url)]
