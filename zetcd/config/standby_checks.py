"""Validates the ``[standby]`` section against the member's listen URLs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from zetcd.config.rules import format_value
from zetcd.config.tree import Config
from zetcd.config.urls import CLIENT_SCHEMES, HostPort, check_listen_host, parse_url
from zetcd.errors import Problem


def pass_target(config: Config) -> HostPort:
    """Parse and return the ``pass-to`` address.

    Raises:
        ValueError: the setting is not a valid address and port.
    """
    if "/" in config.standby.pass_to:
        message = "must not include a scheme or path"
        raise ValueError(message)
    target = parse_url(f"tcp://{config.standby.pass_to}", ("tcp",))
    check_listen_host(target.host)
    return target


def check_standby(config: Config) -> Iterator[Problem]:
    """Yield any problems with the ``pass-to`` setting."""
    key, value = "standby.pass-to", format_value(config.standby.pass_to)
    if not config.standby.pass_to:
        return
    try:
        target = pass_target(config)
    except ValueError as error:
        yield Problem(key, value, str(error), 'use the format "127.0.0.1:12379"')
        return
    if not config.gateway.etcd_processes:
        yield Problem(key, value, "requires the etcd API gateway", "set gateway.etcd-processes = 1")
    if config.listen_client_http_urls:
        why = (
            "only forwards connections made to listen-client-urls, so clients that use listen-client-http-urls "
            "would reach the standby instead of the source"
        )
        yield Problem(key, value, why, "serve HTTP on listen-client-urls until the cutover")
    for url in (*config.listen_client_urls, *config.standby.listen_urls):
        with suppress(ValueError):
            if parse_url(url, CLIENT_SCHEMES).overlaps(target):
                why = f"points back to this member ({url})"
                yield Problem(key, value, why, "specify the source cluster's new port")
