"""Checks two-way connectivity between a new member and the cluster before the new member has any data.

Running members keep trying to connect to every peer URL in the member list. To test incoming connections, this module
listens on the new member's peer port and identifies each connecting member by its certificate.
"""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from cryptography import x509

from zetcd.common.keys.authority import Subject, common_name_of
from zetcd.common.name_lookup import socket_address
from zetcd.config import Config
from zetcd.config.urls import PEER_SCHEMES, parse_url
from zetcd.errors import ExitCode
from zetcd.messages.cluster import Member
from zetcd.runtime.peers.routes import Channel
from zetcd.setup.admin import tls_context, why_unreachable
from zetcd.setup.member_config import member_address_of
from zetcd.setup.report import SetupError
from zetcd.setup.secret import ClusterSecret

#: How long to wait for the existing members to connect. They retry every second, but an attempt can take several
#: seconds to fail.
_WAIT_SECONDS: Final = 20.0
#: This allows for six round trips of 300 ms.
_HANDSHAKE_SECONDS: Final = 2.0


def check_outgoing(secret: ClusterSecret, members: Sequence[Member]) -> None:
    """Raise `SetupError` unless this machine can reach the peer port of every member in ``members``."""
    context = _context(secret, Subject("zetcd member"))
    for each in members:
        causes = [why_unreachable(url, context) for url in each.peer_urls]
        if all(causes):
            text = f"this machine cannot reach {each.name} at {each.peer_urls[0]}: {causes[0]}"
            raise SetupError(text, ExitCode.JOIN)


def check_incoming(secret: ClusterSecret, config: Config, members: Sequence[Member]) -> None:
    """Raise `SetupError` unless every member in ``members`` connects to this machine.

    The peer URL in ``config`` must already be in the cluster's member list.
    """
    missing = {each.name for each in members}
    context = _context(secret, Subject(config.name, [member_address_of(config).address]))
    listen = parse_url(config.listen_peer_urls[0], PEER_SCHEMES)
    family, address = socket_address(*listen)
    deadline = time.monotonic() + _WAIT_SECONDS
    with socket.create_server(address, family=family) as listener:
        listener.settimeout(_HANDSHAKE_SECONDS)
        while missing and time.monotonic() < deadline:
            with suppress(OSError):
                missing.discard(_accept_peer(listener, context))
    if missing:
        raise SetupError(
            f"{', '.join(sorted(missing))} cannot reach this machine at {config.initial_advertise_peer_urls[0]}; "
            f"open port {listen.port}, or specify an --address that the other members can resolve and reach",
            ExitCode.JOIN,
        )


def _context(secret: ClusterSecret, subject: Subject) -> ssl.SSLContext:
    trusted = "".join(each.members.certificate for each in secret.generations)
    return tls_context(secret.active_generation.members, subject, trusted, [Channel.RAFT.protocol])


def _accept_peer(listener: socket.socket, context: ssl.SSLContext) -> str:
    with listener.accept()[0] as plain:
        plain.settimeout(_HANDSHAKE_SECONDS)
        with context.wrap_socket(plain, server_side=True) as secure:
            presented = secure.getpeercert(binary_form=True) or b""
    return common_name_of(x509.load_der_x509_certificate(presented).subject)
