"""Determines a joining node's identity from the member lists returned by a running cluster.

As in etcd, the node must first be added to the cluster with `member add`. It then finds itself in the member list by
its peer URLs, treating a host name and its address as equivalent. The node's ``initial-cluster`` setting is used only
to find members to query, so it does not have to be up to date. The node must have either the cluster's etcd API
version, which is the lowest version among the members, or the next minor version. Error messages consist of etcd's text
followed by a suggested fix.

Some members may be lagging, so the response with the highest applied index is used.

A founder without a log reads the same lists. It joins its own cluster, and founds none while another that has served
lists its address, because that cluster's clients would then reach an empty store.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from zetcd.common.scalars import NodeID
from zetcd.common.shell_text import shell_word
from zetcd.common.version import API_VERSION, minor_of
from zetcd.config.membership_id import member_id_of
from zetcd.config.urls import PEER_SCHEMES, HostPort, format_initial_cluster, parse_url
from zetcd.errors import CannotJoin, ForeignHistory
from zetcd.messages.cluster import Member
from zetcd.messages.node import MembersResponse

#: Maps each resolved host name to its addresses.
Addresses = Mapping[str, tuple[str, ...]]
NO_ADDRESSES: Final[Addresses] = {}


class JoinIdentity(NamedTuple):
    """The identity that a joining node has obtained from the cluster."""

    cluster_id: int
    member_id: NodeID
    #: Ids and peer URLs of all members.
    peers: tuple[tuple[NodeID, tuple[str, ...]], ...] = ()


class JoinConfig(NamedTuple):
    """A node's configuration for joining a cluster."""

    #: This node's name.
    name: str
    #: This node's peer URLs.
    peer_urls: tuple[str, ...]
    #: The peer URLs to use for querying other members.
    query_urls: tuple[str, ...]
    #: Maps each member's name to its configured peer URLs. None if only the URLs to query are known.
    initial_cluster: Mapping[str, tuple[str, ...]] | None = None
    #: The id that this node gave up in `zetcd recover`. A member list that still has it predates the recovery.
    former_id: NodeID = 0

    @classmethod
    def of(cls, name: str, initial_cluster: Mapping[str, tuple[str, ...]]) -> JoinConfig:
        """Create a `JoinConfig` from an ``initial-cluster`` setting that lists every member."""
        requested = [url for each, urls in initial_cluster.items() if each != name for url in urls]
        return cls(name, initial_cluster[name], tuple(requested), initial_cluster)


def identify(
    responses: Sequence[MembersResponse],
    joining: JoinConfig,
    addresses: Addresses = NO_ADDRESSES,
    version: str = API_VERSION,
) -> JoinIdentity:
    """Return the identity of a joining node.

    Args:
        responses: The responses received from members. Must not be empty.
        joining: The node's configuration.
        addresses: The addresses of the host names that have been resolved.
        version: The version of the etcd API that this node serves.

    Raises:
        CannotJoin: the responses come from different clusters or conflict with the configuration, or the cluster's
            version is incompatible.
    """
    clusters = sorted({each.cluster_id for each in responses})
    if len(clusters) > 1:
        raise CannotJoin(
            "cluster ID mismatch: the members in initial-cluster belong to different clusters: "
            + ", ".join(f"{each:x}" for each in clusters)
        )
    response = max(responses, key=lambda each: each.applied_index)
    reason = _difference(response.members, joining, addresses)
    own_urls = joining.peer_urls
    own = [
        each for each in response.members if are_same_endpoints(each.peer_urls, own_urls, addresses)
    ]
    if not own:
        reason = reason or f"this node's peer URLs ({' '.join(own_urls)}) do not match any member"
        hint = _add_instructions(response, joining)
        raise CannotJoin(f"error validating peerURLs {_format_cluster(response)}: {reason}. {hint}")
    _check_version(responses, version)
    peers = tuple((each.id, each.peer_urls) for each in response.members)
    return JoinIdentity(response.cluster_id, own[0].id, peers)


def is_own_cluster(response: MembersResponse, cluster_id: int, token: str) -> bool:
    """Return whether this node would bootstrap a cluster that already exists and has served clients.

    Args:
        response: The response from a running member.
        cluster_id: The id that a new cluster would have if it were bootstrapped from this node's configuration.
        token: This node's ``initial-cluster-token``. A different token indicates a different cluster.
    """
    has_token = any(each.id == member_id_of(each.peer_urls, token) for each in response.members)
    return _has_served(response) and (response.cluster_id == cluster_id or has_token)


def _has_served(response: MembersResponse) -> bool:
    return any(each.client_urls or each.native_urls for each in response.members)


def founding_refusal(
    responses: Iterable[MembersResponse], joining: JoinConfig, addresses: Addresses = NO_ADDRESSES
) -> ForeignHistory | None:
    """Return why this node must not found a cluster, or None if no cluster that has served lists its address.

    The address alone does not show that the node belongs to that cluster, so a person must decide whether it joins.
    """
    own = _places(joining.peer_urls, addresses)
    for response in sorted(filter(_has_served, responses), key=lambda each: -each.applied_index):
        for entry in response.members:
            if own & _places(entry.peer_urls, addresses):
                return ForeignHistory(_listed_text(response, entry, joining))
    return None


def _places(urls: Iterable[str], addresses: Addresses) -> set[tuple[str, int]]:
    return {(host, port) for url in urls for _, host, port in _endpoints(url, addresses)}


def _listed_text(response: MembersResponse, entry: Member, joining: JoinConfig) -> str:
    others = {each.name: each.peer_urls for each in response.members if each.name and each != entry}
    listed = shell_word(format_initial_cluster(others | {joining.name: joining.peer_urls}))
    return (
        f"this member has no data, and cluster {response.cluster_id:x}, which has served, lists "
        f"{','.join(entry.peer_urls)} as its member {entry.id:x}. That cluster was restored or founded with another "
        "initial-cluster-token, so this member neither joins it nor founds an empty cluster beside it. If this "
        "member's disk is not mounted, mount it. To join that cluster, start with initial-cluster-state=existing "
        f"initial-cluster={listed} ; to found a new one, first stop that cluster, or run "
        f"`zetcdctl member remove {entry.id:x}` against it"
    )


def _add_instructions(response: MembersResponse, joining: JoinConfig) -> str:
    """Return instructions for registering a node whose peer URLs are unknown to the cluster."""
    urls = shell_word(",".join(sorted(joining.peer_urls)))
    namesake = next((each for each in response.members if each.name == joining.name), None)
    if namesake is not None:
        return (
            f"Member {namesake.id:x} has the same name as this node. If they are the same member, run: zetcdctl "
            f"member update {namesake.id:x} --peer-urls={urls}"
        )
    name, flag = shell_word(joining.name), f"--peer-urls={urls} --learner"
    arguments = f"{flag} -- {name}" if joining.name.startswith("-") else f"{name} {flag}"
    return (
        f"Add this node first, and promote it once it has joined: zetcdctl member add {arguments}"
    )


def _difference(members: Sequence[Member], joining: JoinConfig, addresses: Addresses) -> str:
    """Return etcd's error text for a mismatch between the cluster and the configuration, or "" if they match."""
    if joining.initial_cluster is None:
        return ""
    configured = joining.initial_cluster.values()
    if len(members) != len(configured):
        return "member count is unequal"
    for each in members:
        if not any(are_same_endpoints(each.peer_urls, urls, addresses) for urls in configured):
            urls = " ".join(each.peer_urls)
            return f"PeerURLs: no match found for existing member ({each.id:x}, [{urls}])"
    return ""


def _check_version(responses: Sequence[MembersResponse], version: str) -> None:
    """Check that a node running ``version`` is allowed to join the cluster.

    Raises:
        CannotJoin: the cluster is newer than the node, or more than one minor version older.
    """
    own = minor_of(version)
    assert own is not None
    said = sorted({each.version for each in responses if each.version})
    known = [minor for minor in map(minor_of, said) if minor is not None]
    fits = len(known) == len(said) and (own[0], own[1] - 1) <= min(known, default=own) <= own
    if not fits:
        raise CannotJoin(
            f"incompatible with current running cluster: the members serve {', '.join(said)}, but this node "
            f"serves {version}; a joining node must match the lowest member version or be one minor version newer"
        )


def _format_cluster(response: MembersResponse) -> str:
    """Return the cluster's id and its peer URLs, among which a mistyped one can be spotted."""
    urls = " ".join(url for each in response.members for url in each.peer_urls)
    return f"against cluster {response.cluster_id:x} ({urls})"


def names_in(urls: Iterable[str]) -> tuple[str, ...]:
    """Return the sorted host names that must be resolved before these URLs can be compared."""
    hosts = filter(None, map(_address_of, urls))
    return tuple(sorted({host.host for host in hosts if host.is_name}))


def are_same_endpoints(
    urls: Iterable[str], others: Iterable[str], addresses: Addresses = NO_ADDRESSES
) -> bool:
    """Return whether two lists of URLs can be paired up so that each pair resolves to the same endpoint.

    As in etcd, a host name and its address are equivalent. The scheme and port must match exactly.
    """
    left = dict.fromkeys(others)
    apart = []
    for url in dict.fromkeys(urls):
        if url in left:
            del left[url]
        else:
            apart.append(url)
    for url in apart:
        places = _endpoints(url, addresses)
        same = next((each for each in left if places & _endpoints(each, addresses)), None)
        if same is None:
            return False
        del left[same]
    return not left


def _endpoints(url: str, addresses: Addresses) -> frozenset[tuple[str, str, int]]:
    address = _address_of(url)
    if address is None:
        return frozenset()
    scheme, (host, port) = url.partition("://")[0], address
    return frozenset((scheme, each, port) for each in addresses.get(host, (host,)))


def _address_of(url: str) -> HostPort | None:
    """Return a URL's host and port, or None if the URL that another member advertised is invalid."""
    try:
        return parse_url(url, PEER_SCHEMES)
    except ValueError:
        return None
