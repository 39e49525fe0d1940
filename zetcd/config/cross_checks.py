"""Checks that the timing, URL, membership and limit settings are consistent with each other."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import combinations
from operator import attrgetter
from typing import Final

from zetcd.common.member_name import is_member_name
from zetcd.config.auth_token import parse_auth_token
from zetcd.config.auto_compaction import REVISION, parse_retention
from zetcd.config.certificate_checks import (
    NATIVE_PORT_ADVICE,
    check_authorities,
    check_self_signed_peers,
)
from zetcd.config.cipher_suites import unknown_suites
from zetcd.config.membership_id import member_id_of
from zetcd.config.rules import check_section, format_duration, format_value, key_of
from zetcd.config.sections import KIB, TransportSecurity
from zetcd.config.standby_checks import check_standby
from zetcd.config.tree import SECTIONS, Config
from zetcd.config.urls import (
    CLIENT_SCHEMES,
    PEER_SCHEMES,
    HostPort,
    check_listen_host,
    is_secure,
    is_unix_socket,
    may_resolve_equal,
    parse_initial_cluster,
    parse_url,
    socket_path,
)
from zetcd.errors import Problem

#: The URL list settings, as tuples of (attribute name, allowed schemes, whether the node listens on the URLs).
_URL_LISTS: Final = (
    ("listen_peer_urls", PEER_SCHEMES, True),
    ("listen_native_client_urls", ("tcp",), True),
    ("listen_client_urls", CLIENT_SCHEMES, True),
    ("listen_client_http_urls", CLIENT_SCHEMES, True),
    ("listen_metrics_urls", CLIENT_SCHEMES, True),
    ("standby.listen_urls", CLIENT_SCHEMES, True),
    ("initial_advertise_peer_urls", PEER_SCHEMES, False),
    ("join", PEER_SCHEMES, False),
    ("advertise_native_client_urls", ("tcp",), False),
    ("advertise_client_urls", CLIENT_SCHEMES, False),
)
#: The port that advice suggests for each kind of URL.
_USUAL_PORTS: Final = {CLIENT_SCHEMES: 2379, PEER_SCHEMES: 2380, ("tcp",): 2382}
#: URL lists that are allowed to be empty.
_OPTIONAL_URL_LISTS: Final = (
    "listen_client_http_urls",
    "listen_metrics_urls",
    "standby.listen_urls",
)

#: Overhead that framing and batching add to a request, in bytes.
_FRAME_OVERHEAD_BYTES: Final = 64 * KIB
#: Overhead that framing adds to a request, in bytes.
_REQUEST_OVERHEAD_BYTES: Final = 512
_SECTION: Final = "peer-transport-security"


def validate(config: Config, *, is_member: bool = False) -> tuple[Problem, ...]:
    """Validate a configuration and return all problems found, or an empty tuple if it is valid.

    Args:
        config: the configuration to validate.
        is_member: whether the node already has a log. If so, ``initial-cluster`` is ignored, as in etcd.
    """
    problems = check_section(config)
    for name in SECTIONS:
        problems += check_section(getattr(config, name), f"{key_of(name)}.")
    for check in _CHECKS:
        problems += check(config)
    if not is_member:
        problems += _check_membership(config)
    return tuple(problems)


def validate_initial_member(config: Config) -> tuple[Problem, ...]:
    """Validate only the member's identity and initial cluster, and return any problems found."""
    return (*_check_names(config), *_check_membership(config))


def _check_founding_until(config: Config) -> Iterator[Problem]:
    text = config.raft.founding_until
    try:
        is_valid = not text or datetime.fromisoformat(text).tzinfo is not None
    except ValueError:
        is_valid = False
    if not is_valid:
        yield Problem(
            "raft.founding-until",
            format_value(text),
            "must be a timestamp that includes a time zone",
            'use the format "2027-01-31T00:00:00Z"',
        )


def _check_store_location(config: Config) -> Iterator[Problem]:
    text = config.apply.store_location
    if text not in ("auto", "disk") and not (text.startswith("/") and text.isprintable()):
        yield Problem(
            "apply.store-location",
            format_value(text),
            "is not a valid store location",
            'use "auto", "disk", or the absolute path to a directory on a tmpfs',
        )


def seconds_advice(config: Config) -> str:
    """Return how to write the timeouts that are small enough to have been meant as seconds, or "" if none is."""
    timeouts = (
        ("heartbeat-interval", config.heartbeat_interval, 10),
        ("election-timeout", config.election_timeout, 50),
    )
    meant = [f'{key} = "{value}s"' for key, value, most in timeouts if 0 < value <= most]
    return f"if you meant seconds, write {' and '.join(meant)}" if meant else ""


def _check_timings(config: Config) -> Iterator[Problem]:
    heartbeat, election = config.heartbeat_interval, config.election_timeout
    in_seconds = f"{advice}; otherwise " if (advice := seconds_advice(config)) else ""
    if election < 5 * heartbeat:
        yield Problem(
            "election-timeout",
            str(election),
            f"must be at least 5 times heartbeat-interval ({heartbeat} ms)",
            f"{in_seconds}set election-timeout = {5 * heartbeat} or higher, or reduce heartbeat-interval",
        )
    ticks = config.raft.ticks_per_heartbeat
    if 0 < heartbeat < ticks == Config().raft.ticks_per_heartbeat:
        yield Problem(
            "heartbeat-interval",
            str(heartbeat),
            f"is in milliseconds, and must be at least {ticks}",
            f"{in_seconds}set it to {ticks} or higher, or set ticks-per-heartbeat = {heartbeat} in [raft]",
        )
    elif ticks > max(1, heartbeat):
        yield Problem(
            "raft.ticks-per-heartbeat",
            str(config.raft.ticks_per_heartbeat),
            f"would make each tick shorter than 1 ms (heartbeat-interval is {heartbeat} ms)",
            f"set it to {heartbeat} or less",
        )
    timeout = config.gateway.request_timeout
    if 0 < timeout < election / 1000:
        yield Problem(
            "gateway.request-timeout",
            format_value(format_duration(timeout)),
            f"is shorter than the election timeout ({election} ms), so requests would fail on every leader change",
            "set it to 0, or make it at least as long as election-timeout",
        )


def _check_urls(config: Config) -> Iterator[Problem]:
    for attribute, schemes, is_listening in _URL_LISTS:
        urls: tuple[str, ...] = attrgetter(attribute)(config)
        key = key_of(attribute)
        port = 2381 if attribute == "listen_metrics_urls" else _USUAL_PORTS[schemes]
        if not urls and attribute not in (*_OPTIONAL_URL_LISTS, "join"):
            yield Problem(
                key,
                "[]",
                "must contain at least one URL",
                f'for example "{_advised_scheme(config, schemes)}://127.0.0.1:{port}"',
            )
        for url in sorted({each for each in urls if urls.count(each) > 1}):
            yield Problem(
                key, format_value(url), "is listed more than once", "remove the duplicate"
            )
        for url in urls:
            reason = _url_problem(url, schemes, is_listening=is_listening)
            if reason:
                advice = f'write it as "{_advised_scheme(config, schemes, url)}://10.0.0.1:{port}"'
                yield Problem(key, format_value(url), reason, advice)


def _advised_scheme(config: Config, schemes: tuple[str, ...], written: str = "") -> str:
    """Return the scheme for a corrected URL, which must not lose the TLS that the user meant it to have."""
    is_peer = schemes == PEER_SCHEMES
    security = config.peer_transport_security if is_peer else config.client_transport_security
    is_meant = security.is_any_set or written.lower().startswith("https")
    return "https" if is_meant and "https" in schemes else schemes[0]


def _url_problem(url: str, schemes: tuple[str, ...], *, is_listening: bool) -> str:
    try:
        if is_unix_socket(url) and url.partition("://")[0] in schemes:
            socket_path(url)
            return ""
        address = parse_url(url, schemes)
        if is_listening:
            check_listen_host(address.host)
    except ValueError as error:
        return str(error)
    return ""


def _check_ports(config: Config) -> Iterator[Problem]:
    """Check for port conflicts among the node's listen URLs."""
    listening = [
        (key_of(attribute), url, address)
        for attribute, schemes, is_listening in _URL_LISTS
        if is_listening and attribute not in _unused_lists(config)
        for url in dict.fromkeys(attrgetter(attribute)(config))
        if (address := _address_of(url, schemes)) is not None
    ]
    for (key, url, address), (other_key, other_url, other) in combinations(listening, 2):
        if address.overlaps(other):
            yield Problem(
                other_key,
                format_value(other_url),
                f"uses the same port as {key} ({url})",
                "use a different port for each URL",
            )


def _check_unencrypted(config: Config) -> Iterator[Problem]:
    """Check that remote native connections are encrypted, unless unencrypted ones are explicitly allowed."""
    attribute = "listen_native_client_urls"
    if config.native_client_keys_file and not config.native_key_file:
        yield Problem(
            "native-client-keys-file",
            format_value(config.native_client_keys_file),
            "has no effect unless this member has its own key",
            "generate a key with 'zetcd keys NAME' and set native-key-file",
        )
    is_allowed = config.native_key_file or config.allow_clear_native_clients
    if is_allowed or attribute in _unused_lists(config):
        return
    mend = (
        NATIVE_PORT_ADVICE
        if config.requires_client_certificates()
        else "enable encryption (run 'zetcd keys NAME' and set native-key-file), listen on 127.0.0.1, or set "
        "allow-clear-native-clients = true if you trust the network"
    )
    for url in getattr(config, attribute):
        address = _address_of(url, ("tcp",))
        if address is not None and not address.is_loopback:
            yield Problem(
                key_of(attribute),
                format_value(url),
                "would allow anyone who can reach this address to read and write all data without encryption",
                mend,
            )


def _unused_lists(config: Config) -> tuple[str, ...]:
    """Return the names of the listen URL settings that are unused because their gateway is disabled."""
    gateway = config.gateway
    unused = [] if gateway.native_processes else ["listen_native_client_urls"]
    etcd = ("listen_client_urls", *_OPTIONAL_URL_LISTS)
    return (*unused, *(() if gateway.etcd_processes else etcd))


def _address_of(url: str, schemes: tuple[str, ...]) -> HostPort | None:
    try:
        return parse_url(url, schemes)
    except ValueError:
        return None


def _check_membership(config: Config) -> Iterator[Problem]:
    key = "initial-cluster"
    if not is_member_name(config.name):
        # The name has its own problem, and the default list is made from it.
        return
    try:
        members = parse_initial_cluster(config.initial_cluster)
    except ValueError as error:
        yield Problem(
            key,
            format_value(config.initial_cluster),
            str(error),
            'use the format "name=url,name=url"',
        )
        return
    yield from _check_initial_members(members, config.initial_cluster_token)
    own = members.get(config.name)
    advertised = tuple(sorted(config.initial_advertise_peer_urls))
    expected = ",".join(f"{config.name}={url}" for url in advertised)
    repeated = [format_value(name) for name, urls in members.items() if len(urls) > 1]
    rename = (
        f"{' and '.join(repeated)} appears more than once, so correct the names, or "
        if repeated
        else ""
    )
    if own is None:
        names = ", ".join(map(format_value, members))
        yield Problem(
            key,
            format_value(config.initial_cluster),
            f'does not include this node\'s name, "{config.name}"',
            f'{rename}add "{expected}", or set name to one of {names or "its members"}',
        )
    elif tuple(sorted(own)) != advertised and not may_resolve_equal(own, advertised):
        yield Problem(
            key,
            format_value(config.initial_cluster),
            f'lists URLs for "{config.name}" that do not match initial-advertise-peer-urls ({", ".join(advertised)})',
            f"{rename}use the same URLs in both settings",
        )


def _check_initial_members(members: dict[str, tuple[str, ...]], token: str) -> Iterator[Problem]:
    key = "initial-cluster"
    owners: dict[str, str] = {}
    for name, urls in members.items():
        for url in urls:
            reason = _url_problem(url, PEER_SCHEMES, is_listening=False)
            if reason:
                yield Problem(
                    key,
                    format_value(f"{name}={url}"),
                    reason,
                    'use the format "name=tcp://host:port"',
                )
            if url in owners:
                why = (
                    f'this URL is already used by "{owners[url]}"'
                    if owners[url] != name
                    else "is listed more than once"
                )
                yield Problem(
                    key,
                    f"{name}={url}",
                    why,
                    "give each member a unique URL, and list each URL only once",
                )
            owners.setdefault(url, name)
    ids = [member_id_of(urls, token) for urls in members.values()]
    if len(set(ids)) < len(ids) and len(owners) == sum(map(len, members.values())):
        yield Problem(key, "", "two members have the same id", "change initial-cluster-token")


def _check_names(config: Config) -> Iterator[Problem]:
    if not is_member_name(config.name):
        yield Problem(
            "name",
            format_value(config.name),
            "must consist of printable characters, with no commas or equals signs"
            if config.name
            else "must not be empty",
            'use this member\'s name in initial-cluster, for example "node0"',
        )
    if not config.initial_cluster_token:
        yield Problem("initial-cluster-token", '""', "must not be empty", 'use "etcd-cluster"')
    if not config.log_outputs:
        yield Problem("log-outputs", "[]", "must contain at least one output", 'use ["stderr"]')


def _check_retention(config: Config) -> Iterator[Problem]:
    mode, text = config.auto_compaction_mode, config.auto_compaction_retention
    try:
        parse_retention(mode, text)
    except ValueError:
        is_revision = mode == REVISION
        wanted = "a number of revisions" if is_revision else "hours or a duration"
        yield Problem(
            "auto-compaction-retention",
            format_value(text),
            f'must be {wanted} when auto-compaction-mode is "{mode}"',
            'write "1000"'
            if is_revision
            else 'use a duration such as "1h30m", or a number of hours such as "5"',
        )


def _check_limits(config: Config) -> Iterator[Problem]:
    """Check that each limit is large enough to accommodate the settings it depends on."""
    for section, name, least, what in needed_limits(config):
        value = getattr(getattr(config, section), name)
        if value < least:
            key = f"{key_of(section)}.{key_of(name)}"
            yield Problem(
                key, str(value), f"must be at least {least}, to hold {what}", "increase the limit"
            )


def needed_limits(config: Config) -> tuple[tuple[str, str, int, str], ...]:
    """Return the limits that depend on other settings.

    Each limit is a tuple of (section, name, minimum value, description of what must fit within the limit).
    """
    gateway = config.gateway
    raft = config.raft
    request = config.max_request_bytes
    batch = gateway.batch_bytes_max + request + _FRAME_OVERHEAD_BYTES
    frame = request + _REQUEST_OVERHEAD_BYTES
    gateway_batch = "gateway.batch-bytes-max plus max-request-bytes"
    append = "raft.append-bytes-max plus one additional batch"
    return (
        ("gateway", "frame_bytes_max", frame, "max-request-bytes plus framing overhead"),
        (
            "raft",
            "inflight_bytes_max",
            raft.append_bytes_max,
            "one append message of size raft.append-bytes-max",
        ),
        (
            "raft",
            "applying_bytes_max",
            raft.apply_bytes_max,
            "one batch of size raft.apply-bytes-max",
        ),
        ("raft", "uncommitted_bytes_max", batch, gateway_batch),
        ("raft", "peer_frame_bytes_max", raft.append_bytes_max + batch, append),
        ("wal", "segment_bytes", batch, gateway_batch),
    )


def _check_tls(config: Config) -> Iterator[Problem]:
    section = "client-transport-security"
    security = config.client_transport_security
    yield from check_key_pair(section, security)
    for attribute in ("listen_client_urls", *_OPTIONAL_URL_LISTS):
        for url in attrgetter(attribute)(config):
            if is_secure(url) and not security.cert_file and not security.auto_tls:
                yield Problem(
                    key_of(attribute),
                    format_value(url),
                    "TLS key/cert (--cert-file, --key-file) must be provided for client url "
                    f"{url} with HTTPS scheme",
                    f"set cert-file and key-file in [{section}]",
                )
    for name in unknown_suites(config.cipher_suites):
        yield Problem(
            "cipher-suites",
            format_value(name),
            f'unexpected TLS cipher suite "{name}"',
            "remove it",
        )
    if config.tls_min_version == "TLS1.3" and config.cipher_suites:
        yield Problem(
            "cipher-suites",
            format_value(config.cipher_suites),
            "cipher suites cannot be configured when only TLS1.3 is enabled",
            "remove the cipher suites",
        )
    if config.tls_max_version and config.tls_min_version > config.tls_max_version:
        yield Problem(
            "tls-min-version",
            format_value(config.tls_min_version),
            f"is greater than tls-max-version ({config.tls_max_version})",
            "swap the two values",
        )
    for attribute in _OPTIONAL_URL_LISTS:
        if attrgetter(attribute)(config) and not config.gateway.etcd_processes:
            yield Problem(
                key_of(attribute),
                format_value(attrgetter(attribute)(config)[0]),
                "requires the etcd API gateway, which is disabled",
                "set gateway.etcd-processes = 1, or remove this setting",
            )


def _check_peer_tls(config: Config) -> Iterator[Problem]:
    yield from check_peer_security(
        config.peer_transport_security,
        listening=config.listen_peer_urls,
        advertised=config.initial_advertise_peer_urls,
    )


def _check_auth_token(config: Config) -> Iterator[Problem]:
    try:
        parse_auth_token(config.auth_token)
    except ValueError as error:
        example = '"simple" or "jwt,sign-method=RS256,pub-key=/path,priv-key=/path,ttl=10m"'
        yield Problem("auth-token", format_value(config.auth_token), str(error), f"write {example}")


def _check_safeguards(config: Config) -> Iterator[Problem]:
    if config.encryption_required and not config.encryption_key_file:
        yield Problem(
            "encryption-required", "true", "requires an encryption key", "set encryption-key-file"
        )
    if config.audit.required and not config.audit.file:
        yield Problem("audit.required", "true", "requires an audit log", "set audit.file")


_CHECKS: Final[tuple[Callable[[Config], Iterable[Problem]], ...]] = (
    _check_names,
    _check_timings,
    _check_founding_until,
    _check_store_location,
    _check_unencrypted,
    _check_urls,
    _check_ports,
    check_standby,
    _check_limits,
    _check_tls,
    _check_peer_tls,
    check_authorities,
    check_self_signed_peers,
    _check_retention,
    _check_auth_token,
    _check_safeguards,
)


# --- URL and certificate checks, using etcd's error messages --------------------------------------


def check_peer_security(
    security: TransportSecurity, *, listening: Sequence[str], advertised: Sequence[str]
) -> Iterator[Problem]:
    """Yield any problems with the peer TLS settings, including peer URLs that are inconsistent with them."""
    yield from check_key_pair(_SECTION, security)
    yield from _check_clients(security)
    secure = list(filter(is_secure, listening))
    if secure and not security.cert_file and not security.auto_tls:
        address = secure[0].partition("://")[2].rstrip("/")
        yield Problem(
            "listen-peer-urls",
            format_value(secure[0]),
            f"cannot listen on TLS for {address}: KeyFile and CertFile are not presented",
            f"set cert-file and key-file in [{_SECTION}]",
        )
    if not secure:
        for url in filter(is_secure, advertised):
            yield Problem(
                "initial-advertise-peer-urls",
                format_value(url),
                "uses TLS, but none of this member's peer listeners do",
                "use https for at least one URL in listen-peer-urls",
            )


def check_key_pair(section: str, security: TransportSecurity) -> Iterator[Problem]:
    """Yield a problem if a section has a certificate without a key, or a key without a certificate."""
    certificate, key = security.cert_file, security.key_file
    if bool(certificate) != bool(key):
        yield Problem(
            section,
            format_value(certificate or key),
            f"KeyFile and CertFile must both be present[key: {key}, cert: {certificate}]",
            "set both cert-file and key-file",
        )


def _check_clients(security: TransportSecurity) -> Iterator[Problem]:
    certificate, key = security.client_cert_file, security.client_key_file
    if bool(certificate) != bool(key):
        yield Problem(
            _SECTION,
            format_value(certificate or key),
            "ClientKeyFile and ClientCertFile must both be present or both absent: "
            f"key: {key}, cert: {certificate}]",
            "set both client-cert-file and client-key-file",
        )
    if security.allowed_cn and security.allowed_hostname:
        yield Problem(
            _SECTION,
            format_value(security.allowed_cn[0]),
            "AllowedCNs and AllowedHostnames are mutually exclusive",
            "set only one of allowed-cn and allowed-hostname",
        )
