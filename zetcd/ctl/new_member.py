"""What a new member is to be started with: variables of etcd, and a configuration of zetcd's."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Sequence
from typing import Final
from urllib.parse import SplitResult, urlsplit

from zetcd.ctl.go_text import quote
from zetcd.ctl.printer import MemberAdded

#: As everywhere in etcd's world: clients beside the peers' port, native clients behind it.
_CLIENT_PORT: Final = -1
_NATIVE_PORT: Final = 2
_EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - for a machine that is known by its name only


def settings(added: MemberAdded) -> dict[str, str | list[str]]:
    """Return the settings of the new member by their names in zetcd's configuration.

    The peer URLs were given. Where it serves clients follows from them: on the same machine, with the scheme
    of the other members.
    """
    peers = [urlsplit(url) for url in added.response.member.peer_urls]
    first = peers[0]
    scheme = _client_scheme(added)
    return {
        "name": added.name,
        "listen-peer-urls": [_url(each.scheme, _listening(each), _port(each)) for each in peers],
        "listen-client-urls": [_url(scheme, _listening(first), _port(first, _CLIENT_PORT))],
        "listen-native-client-urls": [_url("tcp", "127.0.0.1", _port(first, _NATIVE_PORT))],
        "initial-advertise-peer-urls": list(added.response.member.peer_urls),
        "advertise-client-urls": [_url(scheme, _host(first), _port(first, _CLIENT_PORT))],
        "initial-cluster": added.initial_cluster(),
        "initial-cluster-state": "existing",
    }


def lines(added: MemberAdded) -> Iterator[str]:
    """Yield what is printed: the variables first, as etcdctl does.

    On a terminal the configuration can be copied as it stands. Elsewhere its lines are comments, so that a
    program that reads the variables is not disturbed.
    """
    chosen = settings(added)
    yield f"ETCD_NAME={quote(added.name)}"
    yield f"ETCD_INITIAL_CLUSTER={quote(added.initial_cluster())}"
    yield f"ETCD_INITIAL_ADVERTISE_PEER_URLS={quote(added.peer_urls)}"
    yield 'ETCD_INITIAL_CLUSTER_STATE="existing"'
    for name in ("listen-peer-urls", "listen-client-urls", "advertise-client-urls"):
        yield f"ETCD_{name.upper().replace('-', '_')}={quote(','.join(chosen[name]))}"
    yield ""
    mark = "" if added.is_for_people else "# "
    yield "# For zetcd's configuration file:"
    for name, value in chosen.items():
        shown = quote(value) if isinstance(value, str) else f"[{', '.join(map(quote, value))}]"
        yield f"{mark}{name} = {shown}"
    yield from _still_needed(added, chosen)


def _still_needed(added: MemberAdded, chosen: dict[str, str | list[str]]) -> Iterator[str]:
    """Yield comments on the settings that no member tells."""
    sections = []
    if any(each.startswith("https:") for each in added.response.member.peer_urls):
        sections.append("[peer-transport-security]")
    if any(each.startswith("https:") for each in chosen["listen-client-urls"]):
        sections.append("[client-transport-security]")
    if sections:
        yield f"# It also needs {' and '.join(sections)} of another member, with its own certificate."
    yield "# Copy the other members' further settings too, above all encryption-key-file if they have it."


def _client_scheme(added: MemberAdded) -> str:
    urls = [url for member in added.response.members for url in member.client_urls]
    return "https" if urls and urls[0].startswith("https:") else "http"


def _host(url: SplitResult) -> str:
    return url.hostname or "127.0.0.1"


def _listening(url: SplitResult) -> str:
    """Return where to listen: a name may lead anywhere, so only addresses can be listened on."""
    try:
        return str(ipaddress.ip_address(_host(url)))
    except ValueError:
        return "127.0.0.1" if _host(url) == "localhost" else _EVERY_ADDRESS


def _port(url: SplitResult, further: int = 0) -> int:
    return (url.port or 2380) + further


def _url(scheme: str, host: str, port: int) -> str:
    return f"{scheme}://[{host}]:{port}" if ":" in host else f"{scheme}://{host}:{port}"


def added_lines(added: MemberAdded) -> Sequence[str]:
    """Return all that ``member add`` prints."""
    member = added.response.member
    role = "as learner " if member.is_learner else ""
    head = f"Member {member.id:16x} added {role}to cluster {added.cluster_id:16x}"
    return [head, "", *lines(added)]
