"""Implements ``zetcd readdress``, which moves a cluster to new addresses without touching its data.

The new URLs go into ``initial-cluster``, where a member that has moved looks for its peers
(`zetcd.actors.raft.peers`). The members then elect a leader as usual, and the member list is updated through the log.
"""

from __future__ import annotations

import re
import time
import tomllib
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from zetcd.client.directory import native_url
from zetcd.common.name_lookup import in_url
from zetcd.common.presence import exists
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.loading import read_text
from zetcd.config.urls import PEER_SCHEMES, format_initial_cluster, parse_url
from zetcd.errors import ExitCode, ZetcdError
from zetcd.health.verdict import Verdict, quorum_of
from zetcd.messages.cluster import Member
from zetcd.messages.endpoints_text import endpoints_text
from zetcd.setup import admin, checks
from zetcd.setup.clones import require_no_clone
from zetcd.setup.credentials import renew_certificates
from zetcd.setup.host import FileMode, Host
from zetcd.setup.member_config import edited_config, listen_address, member_address_of
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ClusterSecret, own_secret
from zetcd.supervision.status_query import query_status
lazy from zetcd.setup import recovery

#: How long the members may take to start, find each other and elect a leader.
_TIMEOUT_SECONDS: Final = 120.0
_POLL_SECONDS: Final = 1.0


def readdress(host: Host, arguments: Sequence[str]) -> None:
    """Give this machine the new addresses of all members. Each argument has the form ``NAME=ADDRESS``."""
    old, text = load_config(host.config_file), read_text(host.config_file)
    urls = peer_urls_of(arguments, old)
    status = query_status(old).status
    verdict = status.verdict if status else None
    _require_members(urls, old, verdict)
    table = tomllib.loads(text)
    new_text = edited_config(text, table | new_settings(table, old, urls))
    config = config_from_table(tomllib.loads(new_text))
    require_no_clone(host, old, urls, verdict)
    print_line("Only addresses and certificates change. No data is lost.")
    is_service = host.is_system and exists(host.secret_file)
    if new_text != text:
        if is_service:
            # Stop first, so that an interrupted run cannot leave the member running with its old addresses.
            host.run("systemctl", "stop", "zetcd")
        host.write(host.directory / "config.toml.before-readdress", text, FileMode.MEMBER)
        host.write(host.config_file, new_text, FileMode.MEMBER)
    secret = _update_files(host, config, urls) if exists(host.secret_file) else None
    if secret is None and config.peer_transport_security.cert_file:
        print_line(
            "Replace this member's certificates with ones that are valid for its new address."
        )
    if is_service and secret is not None:
        # The start does not finish until there is a quorum.
        host.run("systemctl", "start", "--no-block", "zetcd")
        _record(secret, config, urls)
    else:
        print_line(
            "Restart the member. Once there is a leader, zetcd status shows how to update the member list."
        )
    if secret is None:
        # Only `init` and `join` derive the client ports from the peer port.
        print_line(
            f"Give the applications the new addresses. This member's is {config.advertise_client_urls[0]}."
        )
    else:
        print_line(endpoints_text([_member_at(name, url) for name, url in urls.items()]))


def _member_at(name: str, peer_url: str) -> Member:
    url = _client_url(peer_url)
    return Member(0, name, (peer_url,), client_urls=(url,), native_urls=(native_url(url),))


def peer_urls_of(arguments: Sequence[str], config: Config) -> dict[str, str]:
    """Return each member's new peer URL. A plain address gets this member's scheme and port."""
    scheme, port = (
        config.initial_advertise_peer_urls[0].partition(":")[0],
        member_address_of(config).port + 1,
    )
    urls: dict[str, str] = {}
    for argument in arguments:
        name, _, address = argument.partition("=")
        url = address if "://" in address else f"{scheme}://{in_url(address.lower())}:{port}"
        is_valid = re.fullmatch(r"[^\s,=]+=[][\w.:/-]+", argument) and address != "ADDRESS"
        if not is_valid or name in urls or url in urls.values() or not _is_peer_url(url):
            text = f"invalid argument {argument!r}: expected NAME=ADDRESS, with each name and each address used once"
            raise SetupError(text, ExitCode.USAGE)
        if name == config.name and not re.fullmatch(rf"{scheme}://.*:{port}/?", url):
            text = (
                f"invalid argument {argument!r}: this member uses {scheme} and port {port} for its peers. To change "
                "those, edit the URLs in config.toml, and then run this command again"
            )
            raise SetupError(text, ExitCode.USAGE)
        urls[name] = url
    return urls


def _is_peer_url(url: str) -> bool:
    try:
        return not parse_url(url, PEER_SCHEMES).is_any_host
    except ValueError:
        return False


def _require_members(urls: Mapping[str, str], config: Config, verdict: Verdict | None) -> None:
    """Check the names against the member list, which is known only if the member is running."""
    members = verdict.members if verdict else ()
    names = {each.name for each in members if each.name} or {config.name, *urls}
    if names != set(urls):
        text = (
            f"expected an address for each of {', '.join(sorted(names))}, but got {', '.join(urls)}"
        )
        raise SetupError(text, ExitCode.USAGE)


def new_settings(
    table: Mapping[str, object], config: Config, urls: Mapping[str, str]
) -> dict[str, object]:
    """Return the settings of ``table`` that change. URLs with other hosts than the old address are kept."""
    own_url, old = urls[config.name], member_address_of(config).address
    new = parse_url(own_url, PEER_SCHEMES).host
    try:
        local = checks.own_address(new)
    except SetupError as error:
        text = str(error).replace("--address", f"the address of {config.name},", 1)
        raise SetupError(text, ExitCode.USAGE) from None
    settings: dict[str, object] = {}
    for key, value in table.items():
        if key.endswith("-urls") and isinstance(value, list | str):
            listed = value.split(",") if isinstance(value, str) else value
            hosts = {old: new}
            if key.startswith("listen-"):
                wildcard = {"0.0.0.0": listen_address(local)} if ":" in local else {}  # noqa: S104
                hosts = {old: local} | wildcard
            settings[key] = [_with_host(each, hosts) for each in listed]
    if "join" in table:
        settings["join"] = [url for url in urls.values() if url != own_url] or [own_url]
    return settings | {
        "initial-advertise-peer-urls": [own_url],
        "initial-cluster": format_initial_cluster({name: (url,) for name, url in urls.items()}),
        # A member that loses its disk must not found a cluster with the ids of the new URLs.
        "initial-cluster-state": "existing",
    }


def _with_host(url: str, hosts: Mapping[str, str]) -> str:
    for old, new in hosts.items():
        url = url.replace(f"://{in_url(old)}:", f"://{in_url(new)}:")
    return url


def _client_url(peer_url: str) -> str:
    address = parse_url(peer_url, PEER_SCHEMES)
    return f"https://{in_url(address.host)}:{address.port - 1}"


def _update_files(host: Host, config: Config, urls: Mapping[str, str]) -> ClusterSecret:
    """Update the files of a machine that ``init`` or ``join`` has set up."""
    # The import needs the backup extra, and must fail before any file has changed.
    record_endpoint = recovery.record_endpoint
    endpoints = dict.fromkeys([*config.advertise_client_urls, *map(_client_url, urls.values())])
    secret = replace(own_secret(host), endpoints=tuple(endpoints))
    secret.save(host)
    renew_certificates(host, secret, config, time.time())
    try:
        record_endpoint(host, secret, config.advertise_client_urls[0])
    except (ZetcdError, OSError) as error:
        print_line(
            f"Warning: the archive cannot be reached ({error}). Run this command again when it can."
        )
    return secret


def _record(secret: ClusterSecret, config: Config, urls: Mapping[str, str]) -> None:
    """Update the member list, if a majority of the members present certificates for their new addresses."""
    context = admin.root_context(secret.active_generation, secret.generations)
    # The command on the next machine counts this member only if it answers.
    own = _client_url(urls[config.name])
    _wait_for("this member to start", lambda: admin.why_unreachable(own, context))
    others = (name for name in urls if name != config.name)
    absent = [name for name in others if admin.why_unreachable(_client_url(urls[name]), context)]
    if len(urls) - len(absent) >= quorum_of(len(urls)):
        is_blocked = False

        def find_obstacle() -> str:
            nonlocal is_blocked
            is_blocked = _needs_recovery(config, absent)
            return "" if is_blocked else _try_to_record(secret, urls, absent)

        _wait_for("a leader", find_obstacle)
        if is_blocked:
            print_line(
                "The cluster is not serving, because members have old or incomplete data. Once every machine has "
                "the new addresses, run this on one of them:\n    zetcd recover"
            )
        else:
            print_line("The cluster is serving.")
    if absent:
        print_line(
            f"No response yet from {' and '.join(absent)}. Run the same command there, unless you already have."
        )


def _needs_recovery(config: Config, absent: Sequence[str]) -> bool:
    """Return whether the state of their logs keeps the members that are present from electing a leader."""
    status = query_status(config).status
    if status is None or (verdict := status.verdict) is None or verdict.leader:
        return False
    unfit = [
        e
        for e in verdict.members
        if e.recoverable and not (e.votes or e.is_learner or e.name in absent)
    ]
    return bool(unfit) and verdict.voters - len(absent) - len(unfit) < verdict.quorum


def _wait_for(event: str, find_obstacle: Callable[[], str]) -> None:
    print_line(f"Waiting for {event}.")
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    while obstacle := find_obstacle():
        if time.monotonic() > deadline:
            text = f"the member list was not updated: {obstacle}\nCheck zetcd status, then run this command again"
            raise SetupError(text)
        time.sleep(_POLL_SECONDS)


def _try_to_record(secret: ClusterSecret, urls: Mapping[str, str], absent: Sequence[str]) -> str:
    """Record the addresses of the members that are present. Return what prevents that, or an empty string."""
    try:
        with admin.connect_as_root(secret) as client:
            members = client.member_list().members
            taken = {url for each in members if each.name in absent for url in each.peer_urls}
            for each in members:
                url = urls.get(each.name, "")
                if url and each.name not in absent and url not in (*taken, *each.peer_urls):
                    client.member_update(each.id, [url])
                    print_line(f"  recorded {url} for {each.name}")
    except (SetupError, ZetcdError) as error:
        return str(error)
    return ""
