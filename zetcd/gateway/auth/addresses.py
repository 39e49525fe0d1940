"""Decides who is shown the cluster's addresses in the answers that need no login, such as the verdict.

If the member list is closed to anonymous callers, so are the addresses. A token or a client certificate suffices.
"""

from __future__ import annotations

from contextlib import suppress

from zetcd.errors import InvalidAuthToken
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.pending import Pending
from zetcd.gateway.transport.http import HttpRequest, ListenerKind


def hides_from_call(pending: Pending, options: GatewayOptions) -> bool:
    """Return whether an authorized call gets no addresses. It has a caller only if authentication is enabled."""
    caller = pending.caller
    return caller is not None and not caller.user and not options.admits_only_certificates


def hides_from_request(
    requested: HttpRequest, options: GatewayOptions, identity: Authenticator, now: float
) -> bool:
    """Return whether a request for an HTTP endpoint gets no addresses."""
    is_client_port = requested.surface is ListenerKind.CLIENT
    if requested.has_user or (is_client_port and options.admits_only_certificates):
        return False
    if not identity.is_enabled:
        return options.requires_certificates and not is_client_port
    with suppress(InvalidAuthToken):
        token = requested.request.header("authorization").removeprefix("Bearer ")
        caller = identity.caller(token, "", now)
        return caller is None or not caller.user
    return True
