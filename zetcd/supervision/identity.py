"""Determines this node's identity before any actor starts.

- If there is a log on disk, the identity comes from the log, even if the configuration has changed.
- If there is no log and either ``join`` is set or ``initial-cluster-state`` is "existing", the identity is fetched from
  the running cluster.
- After `zetcd recover` has moved the node's data aside, the identity is always fetched from the running cluster.
- If ``initial-cluster-state`` is "new", the node waits up to ``founding-wait`` for a running cluster that lists it as a
  member. If there is none, the identity is derived from the configuration. The node refuses to start instead if another
  cluster lists its address, or if its configuration file has served from data that is now missing
  (`zetcd.runtime.files.served`).

As in etcd, the ``initial-…`` settings only take effect on the first start. If the state is ``"new"`` and these settings
do not match the identity in the log, a warning is logged, since the node may be using the wrong data directory.

The other members are queried from a child process, because this process still has to fork, and forking is unsafe once
ZeroMQ has started its threads.
"""

from __future__ import annotations

import os
import select
import signal
import time
import traceback
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final, NoReturn

import structlog

from zetcd.common.name_lookup import NameLookups
from zetcd.common.presence import is_dir, matching
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.config.tree import MemberIdentity
from zetcd.config.urls import PEER_SCHEMES, parse_initial_cluster, parse_url
from zetcd.core.membership import JoinConfig, JoinIdentity, are_same_endpoints, names_in
from zetcd.core.membership.joining import is_own_cluster
from zetcd.core.wal.segment import SEGMENT_HEADER_BYTES, decode_segment_header, parse_segment_name
from zetcd.errors import CannotJoin, ConfigError, Problem, WalCorruption, ZetcdError, error_of
from zetcd.messages.codec import decoder_of, encode
from zetcd.runtime.files.damaged_files import BEFORE_RECOVERY_NAME, has_newer_format
from zetcd.runtime.files.durable import OSFileSystem, ReadFailed
from zetcd.runtime.files.served import founding_objection
from zetcd.runtime.files.unlisted import unlisted_problems
from zetcd.runtime.peers.member_query import find_cluster, query_identity
from zetcd.runtime.peers.routes import PeerRoutes
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.runtime.peers.tunnel import relay_in_thread
from zetcd.runtime.processes.process import die_with_parent

#: Decodes the child process's result, which is either an identity or an error number and detail message.
_DECODER: Final = decoder_of(tuple[JoinIdentity, int, str])
_READ_BYTES: Final = 65_536
#: How long the node waits at startup for host names to resolve, as in etcd.
_LOOKUP_SECONDS: Final = 30.0
#: The interval between host name lookup attempts.
_LOOKUP_INTERVAL_SECONDS: Final = 1.0

QueryMembers = Callable[[Config], JoinIdentity]


def resolve_identity(
    config: Config, stop: int, ask: QueryMembers | None = None, *, file: Path | None = None
) -> Config | None:
    """Return ``config`` with the node's identity filled in, or None if shutdown was requested.

    Args:
        config: the node's configuration.
        stop: a file descriptor that becomes readable when shutdown is requested.
        ask: a function that queries the members of the running cluster.
        file: the configuration file, beside which its member's earlier place may be recorded.

    Raises:
        CannotJoin: no running cluster accepted this node.
        ForeignHistory: the node has no log, and a cluster with another token lists its address.
        WalCorruption: the log was written by a newer release.
        ConfigError: the node was restored as a cluster of one by default, but the configuration lists others.
    """
    if problems := unlisted_problems(config):
        raise ConfigError(problems=problems)
    if _is_bootstrap_expired(config) or _former_id(config):
        config = replace(config, initial_cluster_state="existing")
    if config.initial_cluster_state != "existing":
        return _initial_member_identity(config, stop, file)
    try:
        identity = log_identity(Path(config.wal_dir))
    except WalCorruption:
        if has_newer_format(OSFileSystem(), config.wal_dir):
            raise
        identity = None
    if identity is None:
        found = _query_in_child(lambda: (ask or _query_members)(config), stop)
        return None if found is None else _joined_identity(config, found)
    return replace(config, identity=identity)


def _joined_identity(config: Config, found: JoinIdentity) -> Config:
    identity = MemberIdentity(*found)
    structlog.get_logger().info(
        "joining a running cluster",
        cluster_id=f"{identity.cluster_id:016x}",
        member_id=f"{identity.member_id:016x}",
    )
    return replace(config, identity=identity, initial_cluster_state="existing")


def _former_id(config: Config) -> NodeID:
    """Return the id in the log that `zetcd recover` has moved aside, or 0 if the node has a log again."""
    for parent, log in ((config.data_dir, "wal"), (config.wal_dir, "")):
        for aside in sorted(matching(Path(parent), f"{BEFORE_RECOVERY_NAME}-*"), reverse=True):
            with suppress(WalCorruption):
                if not contains_log(config.wal_dir) and (identity := log_identity(aside / log)):
                    return identity.member_id
    return 0


def _is_bootstrap_expired(config: Config) -> bool:
    is_over = config.raft.is_founding_over()
    if not is_over or config.initial_cluster_state == "existing" or contains_log(config.wal_dir):
        return False
    structlog.get_logger().warning(
        "this member has no log, and raft.founding-until has passed; joining an existing cluster instead of "
        "bootstrapping one",
        founding_until=config.raft.founding_until,
    )
    return True


def _first_start(config: Config, stop: int, file: Path | None) -> Config | None:
    """Fill in the identity of an initial member that has no log, possibly because the log was lost.

    Return None if shutdown was requested.
    """
    objection = founding_objection(file, config) if file else ""
    if not config.raft.founding_wait and not objection:
        return config
    # A member that can only rejoin has no first start to delay.
    least = PeerTimeouts.of(config).first_connect if objection else 0.0
    seconds = max(least, _bootstrap_wait_seconds(config))
    found = _query_in_child(lambda: _find_own_cluster(config, seconds) or JoinIdentity(0, 0), stop)
    if found is None:
        return None
    if found.member_id:
        return _joined_identity(config, found)
    if objection:
        raise CannotJoin(objection)
    return config


def _initial_member_identity(config: Config, stop: int, file: Path | None) -> Config | None:
    """Fill in the identity of an initial member, taking it from the log if there is one.

    Return None if shutdown was requested.
    """
    try:
        identity = log_identity(Path(config.wal_dir))
    except WalCorruption:
        # The first segment may be corrupt or just incomplete. Leave it to the code that opens the log to tell the
        # difference.
        return config
    configured = MemberIdentity(config.cluster_id(), config.member_id())
    if identity is None:
        return _first_start(config, stop, file) if _has_own_urls(config, stop) else None
    if identity == configured:
        return config
    structlog.get_logger().warning(
        "initial-cluster, initial-cluster-token and initial-advertise-peer-urls are ignored: using the "
        "member identity in the data directory",
        cluster_id=f"{identity.cluster_id:016x}",
        member_id=f"{identity.member_id:016x}",
        configured_cluster_id=f"{configured.cluster_id:016x}",
        configured_member_id=f"{configured.member_id:016x}",
    )
    return replace(config, identity=identity)


def _has_own_urls(config: Config, stop: int) -> bool:
    """Check that ``initial-cluster`` lists this node's advertised URLs. Return False on shutdown.

    Raises:
        ConfigError: the URLs resolve to different endpoints.
    """
    own = parse_initial_cluster(config.initial_cluster).get(config.name, ())
    advertised = config.initial_advertise_peer_urls
    if not own or are_same_endpoints(own, advertised):
        return True
    try:
        return _query_in_child(lambda: _await_matching_urls(config, own), stop) is not None
    except ConfigError as error:
        # The child process only sends the error message, so rebuild the structured error here.
        where = f"{config.name}={','.join(own)}"
        problem = Problem(
            "initial-cluster", where, error.detail, "use the same address in both settings"
        )
        raise ConfigError(problems=[problem]) from error


def _await_matching_urls(config: Config, own: tuple[str, ...]) -> JoinIdentity:
    """Wait until ``own`` and the advertised URLs resolve to the same endpoints, and return this node's identity.

    Raises:
        ConfigError: the URLs resolve to different endpoints.
    """
    advertised = config.initial_advertise_peer_urls
    names = NameLookups()
    until = time.monotonic() + _LOOKUP_SECONDS
    while not are_same_endpoints(own, advertised, names.known):
        unknown = [each for each in names_in((*own, *advertised)) if each not in names.known]
        if not unknown:
            shown = ", ".join(advertised)
            raise ConfigError(f"does not match initial-advertise-peer-urls ({shown})")
        if time.monotonic() >= until:
            raise ConfigError(f"cannot resolve {', '.join(unknown)}")
        for name in unknown:
            names.start(name)
        select.select([names], [], [], _LOOKUP_INTERVAL_SECONDS)
        if any(each.error for each in names.results()):
            # The name may appear in DNS shortly.
            time.sleep(_LOOKUP_INTERVAL_SECONDS)
    return JoinIdentity(config.cluster_id(), config.member_id())


def log_identity(directory: Path) -> MemberIdentity | None:
    """Return the member identity stored in the log in ``directory``, or None if there is no log.

    Raises:
        WalCorruption: the identity could not be read from any segment.
    """
    if not is_dir(directory):
        return None
    names = sorted(
        each.name for each in directory.iterdir() if parse_segment_name(each.name) is not None
    )
    for name in names:
        path = str(directory / name)
        with (
            suppress(WalCorruption, ReadFailed),
            closing(OSFileSystem().open(path, is_read_only=True)) as file,
        ):
            header = decode_segment_header(file.pread(SEGMENT_HEADER_BYTES, 0), name)
            return MemberIdentity(header.cluster_id, header.member_id)
    if names:
        raise WalCorruption(
            f"none of the segments in {directory} has a header in a recognized format version"
        )
    return None


def _query_members(config: Config) -> JoinIdentity:
    if config.peer_tunnel is not None:
        relay_in_thread(config)
    joining = _join_config(config)._replace(former_id=_former_id(config))
    return query_identity(joining, config.listen_peer_urls, routes=PeerRoutes.of(config))


def _find_own_cluster(config: Config, seconds: float) -> JoinIdentity | None:
    if config.peer_tunnel is not None:
        relay_in_thread(config)
    return find_cluster(
        _join_config(config),
        config.listen_peer_urls,
        lambda response: is_own_cluster(
            response, config.cluster_id(), config.initial_cluster_token
        ),
        seconds=seconds,
        routes=PeerRoutes.of(config),
    )


def _bootstrap_wait_seconds(config: Config) -> float:
    """Return how long a founding member waits for a running cluster to respond.

    The timeout is ``founding-wait`` plus extra time for the other members to connect.

    On loopback addresses, the extra time is only added if TLS is enabled and there are no other members to query.
    """
    addresses = [parse_url(url, PEER_SCHEMES) for url in config.initial_advertise_peer_urls]
    is_local = all(each.is_loopback for each in addresses)
    is_prompt = is_local and (config.peer_tunnel is None or _join_config(config).query_urls)
    return config.raft.founding_wait + (0.0 if is_prompt else PeerTimeouts.of(config).first_connect)


def _join_config(config: Config) -> JoinConfig:
    if not config.join:
        return JoinConfig.of(config.name, parse_initial_cluster(config.initial_cluster))
    own = config.initial_advertise_peer_urls
    return JoinConfig(config.name, own, tuple(each for each in config.join if each not in own))


def _query_in_child(ask: Callable[[], JoinIdentity], stop: int) -> JoinIdentity | None:
    """Query the members from a child process, where ZeroMQ can safely start threads.

    Return None if shutdown was requested.
    """
    reader, writer = os.pipe2(os.O_CLOEXEC)
    parent = os.getpid()
    pid = os.fork()
    if pid == 0:
        die_with_parent(parent)
        _write_result(ask, writer)
    os.close(writer)
    try:
        readable, _, _ = select.select([reader, stop], [], [])
        is_stopped = reader not in readable
        content = b"" if is_stopped else _read_all(reader)
    finally:
        os.close(reader)
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    if is_stopped:
        return None
    if not content:
        raise CannotJoin("the child process querying the other members exited unexpectedly")
    found, number, detail = _DECODER.decode(content)
    if number:
        raise error_of(number, detail)
    return found


def _read_all(reader: int) -> bytes:
    """Read the pipe until the writer closes it."""
    parts: list[bytes] = []
    while part := os.read(reader, _READ_BYTES):
        parts.append(part)
    return b"".join(parts)


def _write_result(ask: Callable[[], JoinIdentity], writer: int) -> NoReturn:
    """Write the result to the pipe and exit, so that the child never runs the parent's code."""
    try:
        try:
            response = (ask(), 0, "")
        except ZetcdError as error:
            response = (JoinIdentity(0, 0), error.number, error.detail)
        with os.fdopen(writer, "wb") as pipe:
            pipe.write(encode(response))
    except BaseException:  # noqa: BLE001 - the last frame of a process: nothing above could report it
        traceback.print_exc()
    finally:
        os._exit(0)
