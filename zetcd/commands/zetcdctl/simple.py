"""The "simple" output format, intended for human readers and line-oriented scripts."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator, Sequence
from typing import Final, cast
from urllib.parse import SplitResult, urlsplit

from zetcd.client import FROM_KEY, prefix_end
from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.commands.zetcdctl.key_text import delete_lines, put_lines
from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl
from zetcd.commands.zetcdctl.printer import (
    LIMIT_COLUMNS,
    AuthChanged,
    HashList,
    HealthList,
    LeaderMoved,
    LeaseRevoked,
    MemberAdded,
    MemberChange,
    Origin,
    Printable,
    RolePermissions,
    StatusList,
    TimeToLive,
    UserRoles,
    alarm_lines,
    hash_rows,
    limit_rows,
    lower,
    member_rows,
    status_rows,
)
from zetcd.common.go_text import duration_text, quote
from zetcd.common.shell_text import shell_word
from zetcd.messages.auth import (
    AuthStatusResponse,
    Permission,
    PermissionType,
    RoleListResponse,
    UserListResponse,
)
from zetcd.messages.cluster import AlarmResponse, MemberListResponse
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeResponse,
    EventType,
    KeyValue,
    PutResponse,
    PutTTLResponse,
    RangeResponse,
    ResponseOp,
    TxnResponse,
)
from zetcd.messages.lease import LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse
from zetcd.messages.limits import LimitListResponse
from zetcd.messages.request_text import printable
from zetcd.messages.watch import WatchResponse

#: The conventional offset of etcd's client port from the peer port.
_CLIENT_PORT: Final = -1
#: The conventional offset of the native port from the peer port.
_NATIVE_PORT: Final = 2
#: Where a member serves the native protocol unless its clients need certificates.
_DEFAULT_NATIVE_URL: Final = "tcp://127.0.0.1:2382"
_EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - for a machine that is known by its name only
#: The settings that must be guessed for a new member and that also have an etcd environment variable. The cluster does
#: not know their values.
_GUESSED_VARIABLES: Final = ("listen-peer-urls", "listen-client-urls", "advertise-client-urls")
#: All of the settings that have to be guessed for a new member.
_GUESSED: Final = (*_GUESSED_VARIABLES, "listen-native-client-urls")


def render(what: Printable, _origin: Origin, is_hex: bool) -> bytes:
    """Render a result in the "simple" format."""
    writer = _WRITERS.get(type(what))
    if writer is None:
        raise CtlError(
            f"{type(what).__name__} cannot be displayed in the simple output format",
            Exit.BAD_FEATURE,
        )
    return b"".join(line + b"\n" for line in writer(what, is_hex))


def render_values(response: RangeResponse, is_hex: bool) -> bytes:
    """Render only the values, one per line."""
    return b"".join(_format_bytes(kv.value, is_hex) + b"\n" for kv in response.kvs)


def _format_bytes(value: bytes, is_hex: bool) -> bytes:
    return b"".join(b"\\x%02x" % byte for byte in value) if is_hex else value


def _kv(kv: KeyValue, is_hex: bool) -> list[bytes]:
    return [_format_bytes(kv.key, is_hex), _format_bytes(kv.value, is_hex)]


def _range(response: RangeResponse, is_hex: bool) -> list[bytes]:
    return [line for kv in response.kvs for line in _kv(kv, is_hex)]


def _put(response: PutResponse | PutTTLResponse, is_hex: bool) -> list[bytes]:
    return put_lines(_kv(response.prev_kv, is_hex) if response.prev_kv else ())


def _delete(response: DeleteRangeResponse, is_hex: bool) -> list[bytes]:
    return delete_lines(response.deleted, [x for kv in response.prev_kvs for x in _kv(kv, is_hex)])


def _txn(response: TxnResponse, is_hex: bool) -> list[bytes]:
    lines = [b"SUCCESS" if response.succeeded else b"FAILURE"]
    for each in response.responses:
        lines.append(b"")
        lines.extend(_operation(each, is_hex))
    return lines


def _operation(response: ResponseOp, is_hex: bool) -> list[bytes]:
    if isinstance(response, RangeResponse):
        return _range(response, is_hex)
    if isinstance(response, PutResponse):
        return _put(response, is_hex)
    if isinstance(response, DeleteRangeResponse):
        return _delete(response, is_hex)
    return _txn(response, is_hex)


def _watch(response: WatchResponse, is_hex: bool) -> list[bytes]:
    lines: list[bytes] = []
    for event in response.events:
        lines.append(EventType(event.type).name.encode())
        if event.prev_kv is not None:
            lines.extend(_kv(event.prev_kv, is_hex))
        lines.extend(_kv(event.kv, is_hex))
    return lines


def _grant(response: LeaseGrantResponse, _is_hex: bool) -> list[bytes]:
    return [b"lease %016x granted with TTL(%ds)" % (response.id, response.ttl)]


def _revoked(revoked: LeaseRevoked, _is_hex: bool) -> list[bytes]:
    return [b"lease %016x revoked" % revoked.lease_id]


def _keep_alive(response: LeaseKeepAliveResponse, _is_hex: bool) -> list[bytes]:
    return [b"lease %016x keepalived with TTL(%d)" % (response.id, response.ttl)]


def _time_to_live(what: TimeToLive, _is_hex: bool) -> list[bytes]:
    response = what.response
    if response.granted_ttl == 0 and response.ttl == -1:
        return [b"lease %016x already expired" % response.id]
    ids = (response.id, response.granted_ttl, response.ttl)
    line = b"lease %016x granted with TTL(%ds), remaining(%ds)" % ids
    if what.has_keys:
        line += b", attached keys([%s])" % b" ".join(response.keys)
    return [line]


def _leases(response: LeaseLeasesResponse, _is_hex: bool) -> list[bytes]:
    count = len(response.leases)
    return [b"found %d leases" % count, *(b"%016x" % each for each in response.leases)]


def _members(response: MemberListResponse, _is_hex: bool) -> list[bytes]:
    return _join_rows(member_rows(response))


def _member_added(added: MemberAdded, _is_hex: bool) -> list[bytes]:
    return [line.encode() for line in added_lines(added)]


def _member_changed(change: MemberChange, _is_hex: bool) -> list[bytes]:
    ids = (change.member_id, change.done.encode(), change.cluster_id)
    return [b"Member %16x %s cluster %16x" % ids]


def _statuses(statuses: StatusList, _is_hex: bool) -> list[bytes]:
    return _join_rows(status_rows(statuses))


def _hashes(hashes: HashList, _is_hex: bool) -> list[bytes]:
    return _join_rows(hash_rows(hashes))


def _join_rows(rows: list[tuple[str, ...]]) -> list[bytes]:
    return [", ".join(row).encode() for row in rows]


def _health(health: HealthList, _is_hex: bool) -> list[bytes]:
    return [
        (
            f"{each.endpoint} is healthy: successfully committed proposal:"
            f" took = {duration_text(each.took_seconds)}"
            if each.is_healthy
            else f"{each.endpoint} is unhealthy: failed to commit proposal: {each.error}"
        ).encode()
        for each in health.items
    ]


def _leader_moved(moved: LeaderMoved, _is_hex: bool) -> list[bytes]:
    return [b"Leadership transferred from %x to %x" % moved]


def _alarms(response: AlarmResponse, _is_hex: bool) -> list[bytes]:
    return [line.encode() for line in alarm_lines(response)]


# --- users and roles ------------------------------------------------------------------------------


def _auth_status(response: AuthStatusResponse, _is_hex: bool) -> list[bytes]:
    return [
        f"Authentication Status: {lower(response.is_enabled)}".encode(),
        b"AuthRevision: %d" % response.auth_revision,
    ]


def _names(*lines: str) -> list[bytes]:
    """Escape lines that contain user or role names. ``--write-out json`` shows the names unescaped."""
    return [printable(each).encode() for each in lines]


def _user(user: UserRoles, _is_hex: bool) -> list[bytes]:
    return _names(f"User: {user.name}", " ".join(("Roles:", *user.response.roles)))


def _role(role: RolePermissions, _is_hex: bool) -> list[bytes]:
    lines = _names(f"Role {role.name}")
    for title, kind in ((b"KV Read:", PermissionType.READ), (b"KV Write:", PermissionType.WRITE)):
        lines.append(title)
        lines += [
            b"\t" + _permission(each)
            for each in role.response.permissions
            if each.type in (kind, PermissionType.READWRITE)
        ]
    return lines


def _limits(response: LimitListResponse, _is_hex: bool) -> list[bytes]:
    lines = []
    for title, *numbers in limit_rows(response):
        shown = [f"{each} {name}" for name, each in zip(_LIMITED, numbers, strict=True) if each]
        lines.append(f"{title}: {', '.join(shown)}".encode())
    return lines


def _permission(permission: Permission) -> bytes:
    key, end = permission.key, permission.range_end
    if not end:
        return key
    shown = range_text(key, end)
    return shown + b" (prefix %s)" % key if key and prefix_end(key) == end else shown


def range_text(key: bytes, range_end: bytes) -> bytes:
    """Format a range as etcdctl does. An open-ended range has no closing bracket."""
    return b"[%s, %s" % (key, b"<open ended>" if range_end == FROM_KEY else range_end + b")")


_LIMITED: Final = LIMIT_COLUMNS[1:]

_Writer = Callable[[Printable, bool], list[bytes]]
_WRITERS: Final = cast(
    "dict[type, _Writer]",
    {
        AlarmResponse: _alarms,
        AuthChanged: lambda changed, _is_hex: [changed.done],
        AuthStatusResponse: _auth_status,
        CompactionResponse: lambda *_: [],
        DeleteRangeResponse: _delete,
        HashList: _hashes,
        HealthList: _health,
        LeaderMoved: _leader_moved,
        LeaseGrantResponse: _grant,
        LeaseKeepAliveResponse: _keep_alive,
        LeaseLeasesResponse: _leases,
        LimitListResponse: _limits,
        MemberAdded: _member_added,
        MemberChange: _member_changed,
        MemberListResponse: _members,
        PutResponse: _put,
        PutTTLResponse: _put,
        RangeResponse: _range,
        LeaseRevoked: _revoked,
        RoleListResponse: lambda response, _is_hex: _names(*response.roles),
        RolePermissions: _role,
        StatusList: _statuses,
        TimeToLive: _time_to_live,
        TxnResponse: _txn,
        UserListResponse: lambda response, _is_hex: _names(*response.users),
        UserRoles: _user,
        WatchResponse: _watch,
    },
)


# --- startup settings for a new member: etcd variables and zetcd configuration --------------------

#: The characters that a shell expands within double quotes.
_EXPANDED: Final = frozenset("$`!")


def settings(added: MemberAdded) -> dict[str, str | list[str]]:
    """Return the new member's settings, keyed by their zetcd configuration names.

    The client URLs are guessed from the peer URLs, and never admit more callers than those of the other members.
    """
    peers = [urlsplit(url) for url in added.response.member.peer_urls]
    first = peers[0]
    others = [urlsplit(url) for each in added.response.members for url in each.client_urls]
    has_tls = any(each.scheme in ("https", "unixs") for each in others)
    scheme, port = "https" if has_tls else "http", _port(first, _CLIENT_PORT)
    loopback = _loopback_address(first)
    is_local = all(map(_is_local, others))
    native = _url("tcp", loopback, _port(first, _NATIVE_PORT))
    # Only a member that shares its machine cannot have the default.
    needs_native = native != _DEFAULT_NATIVE_URL
    return {
        "name": added.name,
        "listen-peer-urls": [
            _url(each.scheme, _listen_address(each), _port(each)) for each in peers
        ],
        "listen-client-urls": [
            _url(scheme, loopback if is_local else _listen_address(first), port)
        ],
        **({"listen-native-client-urls": [native]} if needs_native else {}),
        "initial-advertise-peer-urls": list(added.response.member.peer_urls),
        "advertise-client-urls": [_url(scheme, loopback if is_local else _host(first), port)],
        "initial-cluster": added.initial_cluster(),
        "initial-cluster-state": "existing",
    }


def lines(added: MemberAdded) -> Iterator[str]:
    """Yield the new member's settings line by line, starting with the environment variables as etcdctl does.

    On a terminal, the configuration is printed so that it can be copied as is. Otherwise it is commented out, to avoid
    breaking scripts that read the environment variables.

    A replacement member reuses the old member's settings, which must not be overwritten with guessed values.
    Non-terminal output still includes the guessed variables, because a script may have no other settings to start the
    member with.
    """
    chosen = settings(added)
    yield f"ETCD_NAME={_variable(added.name)}"
    yield f"ETCD_INITIAL_CLUSTER={_variable(added.initial_cluster())}"
    yield f"ETCD_INITIAL_ADVERTISE_PEER_URLS={_variable(added.peer_urls)}"
    yield 'ETCD_INITIAL_CLUSTER_STATE="existing"'
    if is_named_etcdctl() and not added.is_replacement:
        return  # A script for etcdctl may export everything, and has its own listen URLs.
    has_guesses = not (added.is_replacement and added.is_human_readable)
    if has_guesses:
        for name in _GUESSED_VARIABLES:
            yield f"ETCD_{name.upper().replace('-', '_')}={_variable(','.join(chosen[name]))}"
    yield ""
    if has_guesses:
        yield "# Check the listen URLs and client URLs before use. They were guessed from the peer URLs."
    mark = "" if added.is_human_readable else "# "
    yield "# Settings for the zetcd configuration file:"
    has_tls = chosen["listen-client-urls"][0].startswith("https:")
    for name, value in chosen.items():
        if added.is_replacement and name in _GUESSED:
            continue
        shown = _toml(value) if isinstance(value, str) else f"[{', '.join(map(_toml, value))}]"
        # To write the native URL is to open that port, which checks no certificates.
        if has_tls and name == "listen-native-client-urls":
            yield "# If you add a [gateway] section, move the next setting into it."
            yield f"{mark}gateway.native-processes = 0"
        else:
            yield f"{mark}{name} = {shown}"
    yield from _missing_settings(added, chosen)


def _variable(text: str) -> str:
    """Quote a variable's value as etcdctl does, unless a shell would then expand or change it."""
    return quote(text) if text.isprintable() and _EXPANDED.isdisjoint(text) else shell_word(text)


def _toml(text: str) -> str:
    """Quote a setting's value, so that it is also harmless if the whole output is pasted into a shell."""
    escaped = (
        each
        if each.isprintable() and each not in {*_EXPANDED, '"', "\\"}
        else f"\\U{ord(each):08x}"
        for each in text
    )
    return f'"{"".join(escaped)}"'


def _missing_settings(added: MemberAdded, chosen: dict[str, str | list[str]]) -> Iterator[str]:
    """Yield comment lines describing the settings that cannot be retrieved from the cluster."""
    if added.is_replacement:
        yield "# Keep the old member's other settings, such as its listen URLs and client URLs."
        yield "# If the member's address has changed, update those URLs to match."
    sections = []
    if any(each.startswith("https:") for each in added.response.member.peer_urls):
        sections.append("[peer-transport-security]")
    if any(each.startswith("https:") for each in chosen["listen-client-urls"]):
        sections.append("[client-transport-security]")
    if sections:
        yield f"# Copy {' and '.join(sections)} from another member, but give the new member its own certificate."
    yield "# Also copy the remaining settings from the other members, especially encryption-key-file if it is set."


def _is_local(url: SplitResult) -> bool:
    """Return whether only programs on its own machine can use a URL."""
    return url.scheme.startswith("unix") or ipaddress.ip_address(_listen_address(url)).is_loopback


def _host(url: SplitResult) -> str:
    return url.hostname or "127.0.0.1"


def _listen_address(url: SplitResult) -> str:
    """Return the IP address to listen on. Host names are avoided because they could resolve to any address."""
    try:
        return str(ipaddress.ip_address(_host(url)))
    except ValueError:
        return "127.0.0.1" if _host(url) == "localhost" else _EVERY_ADDRESS


def _loopback_address(url: SplitResult) -> str:
    """Prefer the member's own loopback address, because members on one machine may differ only in that."""
    address = _listen_address(url)
    return address if ipaddress.ip_address(address).is_loopback else "127.0.0.1"


def _port(url: SplitResult, further: int = 0) -> int:
    return (url.port or 2380) + further


def _url(scheme: str, host: str, port: int) -> str:
    return f"{scheme}://[{host}]:{port}" if ":" in host else f"{scheme}://{host}:{port}"


def added_lines(added: MemberAdded) -> Sequence[str]:
    """Return the complete output of ``member add``."""
    member = added.response.member
    role = "as learner " if member.is_learner else ""
    head = f"Member {member.id:16x} added {role}to cluster {added.cluster_id:16x}"
    return [head, "", *lines(added)]
