"""The ``endpoint`` commands, which query each endpoint individually."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import Final
lazy import http.client

import click

from zetcd.client import Client
from zetcd.client.call import at_deadline
from zetcd.client.web import parse_web_address
from zetcd.commands.zetcdctl.cli import Cli, command, number
from zetcd.commands.zetcdctl.exits import CtlError
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.printer import (
    EndpointStatus,
    Hash,
    HashList,
    Health,
    HealthList,
    Origin,
    StatusList,
)
from zetcd.errors import DEADLINE_TEXT, PermissionDenied, Unhealthy, ZetcdError
from zetcd.messages.cluster import REBUILDING, StatusResponse
from zetcd.messages.request_text import printable

#: The key that etcdctl reads to check an endpoint's health. The key does not have to exist.
_HEALTH_KEY: Final = b"health"
_POLL_SECONDS: Final = 0.1
_HEALTH_BYTES_MAX: Final = 64 << 10
_CLUSTER: Final = click.option(
    "--cluster", is_flag=True, help="use all endpoints from the cluster member list"
)


@click.group("endpoint", cls=CtlGroup, short_help="Endpoint related commands")
@_CLUSTER
def endpoint(**_: bool) -> None:
    """Query each endpoint individually.

    Use --cluster to query all members of the cluster.
    """


def endpoints_of(cli: Cli, *, is_cluster: bool) -> tuple[str, ...]:
    """Return the endpoints of all members if ``is_cluster`` is true, or the configured endpoints otherwise.

    Raises:
        CtlError: two members advertise the same address, so requests for both would reach the same member, or a
            member has no address for this protocol.
    """
    if not is_cluster:
        return cli.endpoint_names
    owners: dict[str, list[str]] = {}
    left_out: list[str] = []
    for member in cli.client.member_list().members:
        urls = member.client_urls if cli.is_web else member.native_urls
        if not urls and (member.client_urls or member.native_urls):
            left_out.append(f"member {member.id:x}")
        for url in urls:
            owners.setdefault(url, []).append(member.name)
    shared = [f"{url} ({', '.join(names)})" for url, names in owners.items() if len(names) > 1]
    if shared:
        setting = "advertise-client-urls" if cli.is_web else "advertise-native-client-urls"
        raise CtlError(
            f"several members advertise the same endpoint: {'; '.join(shared)}; set {setting} to a unique "
            "address on each member, or list all members in --endpoints"
        )
    if left_out or not owners:
        other = "tcp://" if cli.is_web else "http:// or https://"
        who = f"{left_out[0]} advertises no" if owners else "no member advertises an"
        raise CtlError(f"{who} endpoint for the protocol you are using; try {other} endpoints")
    return tuple(owners)


@command("health", short_help="Checks the health of endpoints")
@_CLUSTER
@click.pass_obj
def health(cli: Cli, *, cluster: bool) -> None:
    """Check the health of each endpoint.

    This command performs a linearizable read on each endpoint and checks for active alarms.
    """
    cli.check()
    urls = endpoints_of(cli, is_cluster=cluster)
    cli.options()  # Prompt for the password, if needed, before starting any threads.
    with ThreadPoolExecutor(len(urls)) as threads:
        healths = tuple(threads.map(lambda url: _health(cli, url), urls))
    if cli.is_simple:
        # Like etcdctl, print healthy endpoints to stdout and unhealthy ones to stderr.
        for each in healths:
            _show_health(cli, each)
    else:
        cli.show(HealthList(healths))
    if not all(each.is_healthy for each in healths):
        raise CtlError("unhealthy cluster")


def _health(cli: Cli, url: str) -> Health:
    started = time.monotonic()
    if cli.would_expose_secret(url):
        error = _public_health_error(cli.url_of(url), cli.flags.command_timeout)
        return Health(url, not error, time.monotonic() - started, error)
    try:
        with cli.client_of(url) as client:
            with suppress(PermissionDenied):  # "Permission denied" still means the cluster is up.
                client.get(_HEALTH_KEY)
            took = time.monotonic() - started
            error = _alarms(client)
    except ZetcdError as failure:
        error, took = str(failure), time.monotonic() - started
    return Health(url, not error, took, error)


def _public_health_error(url: str, seconds: float) -> str:
    """Ask ``/health``, which makes the same checks without a login. Return "" if the member is healthy."""
    address = parse_web_address(url)
    try:
        with closing(http.client.HTTPConnection(address.host, address.port, seconds)) as connection:
            connection.request("GET", "/health")
            response = connection.getresponse()
            body = response.read(_HEALTH_BYTES_MAX)
    except TimeoutError:
        return DEADLINE_TEXT
    except (OSError, http.client.HTTPException) as error:
        return printable(f"/health: {error}")
    is_healthy = response.status == http.client.OK
    return "" if is_healthy else printable(f"/health: {body.decode(errors='replace').strip()}")


def _alarms(client: Client) -> str:
    """Return a description of the active alarms in etcdctl's format."""
    try:
        alarms = client.alarm_list().alarms
    except ZetcdError:
        return "Unable to fetch the alarm list"
    names = "".join(f"{each.alarm.name} " for each in alarms)
    return f"Active Alarm(s): {names}" if names else ""


def _show_health(cli: Cli, each: Health) -> None:
    if each.is_healthy:
        cli.show(HealthList((each,)))
    else:
        sys.stderr.write(f"{each.endpoint} is unhealthy: failed to commit proposal: {each.error}\n")


@command("status", short_help="Prints out the status of endpoints")
@_CLUSTER
@click.pass_obj
def status(cli: Cli, *, cluster: bool) -> None:
    """Show the status of each endpoint.

    The output includes the version, database size, leadership status and log indexes.
    """
    cli.check()
    urls = endpoints_of(cli, is_cluster=cluster)

    def ask(url: str, client: Client) -> EndpointStatus:
        response = _status_with_data(client, cli.flags.command_timeout)
        return EndpointStatus(url, Origin(client.cluster_id, client.member_id), response)

    found, error = _query_each(cli, urls, "status", ask)
    cli.show(StatusList(tuple(found)))
    _end(error)


def _status_with_data(client: Client, seconds: float) -> StatusResponse:
    """Wait for a member to rebuild its store, as etcdctl does, so that success means that the member is back."""
    deadline = time.monotonic() + seconds
    while REBUILDING in (response := client.status()).errors:
        if time.monotonic() >= deadline:
            raise at_deadline(Unhealthy(REBUILDING))
        time.sleep(_POLL_SECONDS)
    return response


@command("hashkv", short_help="Prints the KV history hash for each endpoint")
@_CLUSTER
@click.option(
    "--rev", type=number, default=0, help="maximum revision to hash (use 0 for all revisions)"
)
@click.pass_obj
def hashkv(cli: Cli, *, cluster: bool, rev: int) -> None:
    """Show the hash of the key-value history."""
    cli.check()
    urls = endpoints_of(cli, is_cluster=cluster)

    def ask(url: str, client: Client) -> Hash:
        response = client.hash_kv(rev)
        return Hash(url, Origin(client.cluster_id, client.member_id), response)

    found, error = _query_each(cli, urls, "hash", ask)
    cli.show(HashList(tuple(found)))
    _end(error)


def _query_each[T](
    cli: Cli, urls: tuple[str, ...], what: str, ask: Callable[[str, Client], T]
) -> tuple[list[T], ZetcdError | None]:
    """Query every endpoint, printing failures to stderr. Return the results and the last error, if any."""

    def query(url: str) -> T:
        with cli.client_of(url) as client:
            return ask(url, client)

    cli.options()  # Prompt for the password, if needed, before starting any threads.
    with ThreadPoolExecutor(len(urls)) as threads:
        answers = [threads.submit(query, url) for url in urls]
    found: list[T] = []
    last_error: ZetcdError | None = None
    for url, answer in zip(urls, answers, strict=True):
        try:
            found.append(answer.result())
        except ZetcdError as error:
            last_error = error
            sys.stderr.write(f"Failed to get the {what} of endpoint {url} ({error})\n")
    return found, last_error


def _end(error: ZetcdError | None) -> None:
    if error is not None:
        raise CtlError(str(error))


for each in (health, status, hashkv):
    endpoint.add_command(each)
