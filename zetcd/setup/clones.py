"""Keeps ``zetcd readdress`` from joining a clone of a member to the cluster that it was copied from.

A clone has its original's id and keys, so the only proof is a member that runs twice. A clone whose original is off
looks exactly like the first machine of a move, and gets a warning instead.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Final

import click

from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.common.name_lookup import in_url
from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.config.urls import PEER_SCHEMES, HostPort, parse_initial_cluster, parse_url
from zetcd.errors import ZetcdError
from zetcd.health.verdict import Verdict, from_json
from zetcd.messages.cluster import HealthRequest, HealthResponse
from zetcd.messages.request_text import printable
from zetcd.setup.checks import why_unusable
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import own_secret

_CONNECT_SECONDS: Final = 3.0
_CALL_SECONDS: Final = 10.0
_REHEARSAL: Final = 'For a drill, see "Rehearse with disk images" in: zetcd manual backups'


def require_no_clone(
    host: Host, config: Config, urls: Mapping[str, str], local: Verdict | None
) -> None:
    """Raise `SetupError` if a member runs twice, and warn if this machine may be a clone.

    ``urls`` contains each member's new peer URL. ``local`` is the verdict of this machine's member, if it is running.
    """
    new = {name: _address(url) for name, url in urls.items()}
    recorded = _recorded_addresses(host, config, local)
    with ThreadPoolExecutor() as pool:
        in_use = [each for each in pool.map(_if_listening, recorded) if each]
    for address in in_use:
        if name := _member_that_runs_twice(host, config, address, new, local):
            raise SetupError(
                f"{printable(name)} still answers at {printable(address.host)}, so the machine at {new[name].host} "
                "is a clone, and could change the original cluster's keys. No changes were made. If it is meant to "
                f"replace the original, stop the original for good, and run this command again. {_REHEARSAL}"
            )
    own = _address(config.initial_advertise_peer_urls[0])
    others = [each for each in in_use if each != own or not _is_local(own)]
    if others and new[config.name] != own:
        _warn(config.name, others)


def _warn(name: str, addresses: list[HostPort]) -> None:
    hosts = printable(", ".join(each.host for each in addresses))
    print_line(
        f"Warning: the cluster still answers at {hosts}, and this machine will join it as {name}. That is right for "
        f"a move, but a clone would change that cluster's keys. {_REHEARSAL}"
    )
    if sys.stdin and sys.stdin.isatty() and sys.stdout.isatty():
        click.confirm(f"Is this machine the only {name}?", abort=True)


def _address(peer_url: str) -> HostPort:
    return parse_url(peer_url, PEER_SCHEMES)


def _is_local(address: HostPort) -> bool:
    return not why_unusable(address.host, 0)


def _recorded_addresses(host: Host, config: Config, local: Verdict | None) -> list[HostPort]:
    """Return the peer addresses in the member list or, if the member is stopped, in its configuration."""
    listed = [url for each in local.members for url in each.peer_urls] if local else []
    found = set(map(_address, [*config.initial_advertise_peer_urls, *listed]))
    if not listed:
        for urls in (config.join, *parse_initial_cluster(config.initial_cluster).values()):
            found.update(map(_address, urls))
        endpoints = own_secret(host).endpoints if exists(host.secret_file) else ()
        found.update(HostPort(e.host, e.port + 1) for e in map(parse_web_address, endpoints))
    return sorted(found)


def _if_listening(address: HostPort) -> HostPort | None:
    with suppress(OSError, UnicodeError), socket.create_connection(address, _CONNECT_SECONDS):
        return address
    return None


def _member_that_runs_twice(
    host: Host,
    config: Config,
    address: HostPort,
    new: Mapping[str, HostPort],
    local: Verdict | None,
) -> str:
    """Return the name of the member that answers at the old ``address``, if it also runs at its new address.

    Return an empty string if no member of this cluster answers, or if both addresses may lead to the same process.
    """
    there = _verdict_at(host, config, address)
    if there is None or (local and local.cluster_id not in ("", there.cluster_id)):
        return ""
    name = next((each.name for each in there.members if each.id == there.seen_by), "")
    if new.get(name, address) == address:
        return ""
    if name == config.name:
        # Behind NAT, the old address can lead to this very member, which then follows the same leader.
        is_itself = local is not None and (
            _is_local(address) or (local.voters > 1 and local.leader == there.leader != "")
        )
        return "" if is_itself else name
    return name if _are_two_copies(host, config, address, new[name], there) else ""


def _are_two_copies(
    host: Host, config: Config, old: HostPort, new: HostPort, at_old: Verdict
) -> bool:
    """Return whether one member answers at both addresses, but with different leaders or terms."""
    at_new = _verdict_at(host, config, new) if _if_listening(new) else None
    if (
        at_new is None
        or at_new.seen_by != at_old.seen_by
        or _leadership(at_new) == _leadership(at_old)
    ):
        return False
    # One machine can have both addresses, and its leader may have changed between the two requests.
    again = _verdict_at(host, config, old)
    return again is not None and _leadership(again) == _leadership(at_old)


def _leadership(verdict: Verdict) -> tuple[str, int]:
    return verdict.leader, verdict.term


def _verdict_at(host: Host, config: Config, peer: HostPort) -> Verdict | None:
    """Ask the member at a peer address for its verdict, assuming that its ports are arranged like this member's."""
    security = config.client_transport_security
    files = security.cert_file, security.key_file
    if exists(host.secret_file):
        files = f"{host.directory}/root.crt", f"{host.directory}/root.key"
    # A machine that has moved has a certificate for its old address. The request contains no secret.
    tls = TlsOptions(cert_file=files[0], key_file=files[1], skips_verification=True)
    with suppress(ZetcdError, OSError, ValueError):
        own = config.advertise_client_urls[0]
        offset = parse_web_address(own).port - _address(config.initial_advertise_peer_urls[0]).port
        url = f"{own.partition(':')[0]}://{in_url(peer.host)}:{peer.port + offset}"
        options = ClientOptions(endpoints=(url,), timeout=_CALL_SECONDS)
        if url.startswith("https:"):
            options = ClientOptions(endpoints=(url,), timeout=_CALL_SECONDS, tls=tls)
        with Client(options=options) as client:
            return from_json(client.call(HealthRequest(), HealthResponse).verdict)
    return None
