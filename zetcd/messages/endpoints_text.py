"""Tells an administrator who has changed the members which endpoints their clients now need."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from urllib.parse import urlsplit

from zetcd.common.name_lookup import is_loopback
from zetcd.messages.cluster import Member
from zetcd.messages.request_text import printable


def endpoints_text(members: Sequence[Member]) -> str:
    """List the voters' endpoints. Learners are left out, because they reject most calls."""
    voters = sorted((each for each in members if not each.is_learner), key=lambda each: each.name)
    is_one_machine = all(_is_local(url) for each in voters for url in each.peer_urls)

    def usable(urls: Iterable[str]) -> list[str]:
        return [url for url in urls if is_one_machine or not _is_local(url)]

    lines = ["Give these endpoints to all clients, including Patroni and other clients of etcd:"]
    for protocol, urls in (
        ("etcd API", usable(url for each in voters for url in each.client_urls)),
        ("native", usable(url for each in voters for url in each.native_urls)),
    ):
        if urls:
            lines.append(f"  {protocol}: {','.join(dict.fromkeys(urls))}")
    if not any(each.native_urls for each in voters):
        # etcd's API does not list them.
        lines.append("  native, if enabled: the same hosts at their native ports (2382 by default)")
    for each in voters:
        if not usable(each.client_urls + each.native_urls):
            has_started = each.client_urls or each.native_urls
            reason = "advertises only local addresses" if has_started else "has not started yet"
            lines.append(
                f"  and the endpoint of {each.name or f'member {each.id:x}'}, which {reason}"
            )
    return "\n".join(map(printable, lines))


def _is_local(url: str) -> bool:
    """Return whether only the member's own machine can use a URL."""
    with suppress(ValueError):
        parts = urlsplit(url)
        return parts.scheme in ("unix", "unixs", "ipc") or is_loopback(parts.hostname or "")
    return False
