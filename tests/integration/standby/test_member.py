"""Tests how a standby and its source handle clients during a cutover and a switch back."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.commands.zetcdctl.main import run as zetcdctl
from zetcd.core.apply.tables import make_standby
from zetcd.errors import IsStandby, NotConnected
from zetcd.messages.kv import Event, EventType, PutRequest, RangeRequest
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.standby import (
    KeysQuery,
    Outcome,
    Phase,
    ReplayedLease,
    ReplayRequest,
    StandbyQuery,
    SwitchAction,
    SwitchRequest,
    SwitchResponse,
)
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.standby_socket import MemberSocket

pytestmark = pytest.mark.integration

LEASE = 7


def http_status(port, path):
    with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status


def grpc_client(port):
    return Client(f"http://127.0.0.1:{port}", timeout=PATIENCE_SECONDS)


def call_once(port, request):
    with grpc_client(port) as client:
        return client.call_any(request)


def done(member, request):
    """Send a request on the local socket until the member executes it, and return the resulting state."""
    found = []

    def is_executed():
        try:
            found.append(member.request(request, PATIENCE_SECONDS))
        except NotConnected:
            return False
        return found[-1].outcome is not Outcome.UNKNOWN

    wait_until(is_executed, f"{request} is executed")
    # A retry after an unknown outcome is rejected if the first attempt was in fact executed.
    assert found[-1].outcome is Outcome.DONE or len(found) > 1, found[-1].reason
    return found[-1]


def hold(member, attempt, peer):
    done(member, SwitchRequest(SwitchAction.HOLD, attempt, peer))
    wait_until(lambda: len(done(member, StandbyQuery()).record.confirmed) == 2, "both confirm")


def replay_put(member, source_id, found):
    [kv] = found.kvs
    events = ((Event(EventType.PUT, kv),),)
    leases = (ReplayedLease(LEASE, 300),)
    done(member, ReplayRequest(source_id, kv.mod_revision - 1, events, leases))


def assert_refuses_all_but_local_reads(client, value):
    for refused in (
        lambda: client.put(b"a", b"refused"),
        lambda: client.get(b"a"),
        lambda: client.keep_alive_once(LEASE),
        lambda: client.time_to_live(LEASE),
        lambda: client.compact(2),
    ):
        with pytest.raises(IsStandby):
            refused()
    assert client.get(b"a", serializable=True).kvs[0].value == value
    assert client.member_list().members


@pytest.fixture
def scene(tmp_path):
    with ExitStack() as stack:
        [source] = stack.enter_context(Cluster(tmp_path / "source", 1)).nodes
        own_ports = free_ports(2)
        passing = f'[standby]\npass-to = "127.0.0.1:{source.client_port}"\n'
        own = {n: f'listen-urls = ["http://127.0.0.1:{each}"]' for n, each in enumerate(own_ports)}
        standby = stack.enter_context(Cluster(tmp_path / "standby", 2, passing, own))
        for node in standby.nodes:
            node.stop()
            config = node.config
            store = LmdbBackend(Path(config.store_dir()), map_bytes=config.map_bytes())
            with store.write() as transaction:
                make_standby(transaction)
            store.close()
        for node in standby.nodes:
            node.start()
        yield source, standby.nodes, own_ports[0], stack


def test_a_standby_saves_a_snapshot(scene, tmp_path):
    _, (first, _), own_port, _ = scene
    wait_until(lambda: (seen := first.leadership()) and seen[1], "the standby has a leader")
    for each in (first.endpoint, f"http://127.0.0.1:{own_port}"):
        words = [
            "--endpoints",
            each,
            f"--command-timeout={PATIENCE_SECONDS}s",
            f"--dial-timeout={PATIENCE_SECONDS}s",
        ]
        assert zetcdctl([*words, "snapshot", "save", str(tmp_path / "s.db")]) == 0


def test_clients_reach_one_cluster_through_a_cutover_and_a_forced_promotion(scene):
    source, (first, second), own_port, stack = scene
    source_id, standby_id = source.config.cluster_id(), first.config.cluster_id()
    member = stack.enter_context(closing(MemberSocket(first.config)))
    old_member = stack.enter_context(closing(MemberSocket(source.config)))
    at_source = stack.enter_context(grpc_client(source.client_port))
    passed = stack.enter_context(grpc_client(second.client_port))
    own = stack.enter_context(grpc_client(own_port))
    native = stack.enter_context(Client(first.endpoint, timeout=PATIENCE_SECONDS))
    pool = stack.enter_context(ThreadPoolExecutor())

    def switch_source(action, attempt, revision=0):
        request = SwitchRequest(action, attempt, standby_id, revision)
        response = at_source.call(request, SwitchResponse)
        assert response.refusal == ""
        return response

    # While the standby is following, it forwards clients to the source, even if their data exceeds the socket buffers.
    value = bytes(range(256)) * 4096
    passed.lease_grant(300, LEASE)
    passed.put(b"a", value, lease=LEASE)
    assert passed.get(b"a").kvs == at_source.get(b"a").kvs
    watch = own.watch(b"a", start_revision=2)
    replay_put(member, source_id, at_source.get(b"a"))
    assert next(iter(watch)).events[0].kv.value == value
    assert member.keys(KeysQuery(2)).kvs == at_source.get(b"a").kvs
    assert_refuses_all_but_local_reads(own, value)
    assert_refuses_all_but_local_reads(native, value)
    assert http_status(own_port, "/readyz") == 503
    assert http_status(own_port, "/readyz?exclude=standby") == 200
    assert http_status(first.client_port, "/readyz") == 200
    assert own.call(SwitchRequest(SwitchAction.FORCE, 0, source_id), SwitchResponse).refusal

    # When a cutover attempt is abandoned, the waiting clients are forwarded to the source.
    hold(member, 1, source_id)
    waiting = pool.submit(call_once, first.client_port, PutRequest(b"b"))
    done(member, SwitchRequest(SwitchAction.ABANDON, 1, source_id))
    assert at_source.get(b"b").count == 0
    done(member, SwitchRequest(SwitchAction.RESUME, 1, source_id))
    waiting.result()
    replay_put(member, source_id, at_source.get(b"b"))

    # Perform the cutover. A member that restarts during the hold must not forward any traffic.
    hold(member, 2, source_id)
    second.kill()
    second.start()
    wait_until(second.status, "the member runs")
    waiting = pool.submit(lambda: passed.get(b"b") and passed.put(b"c", b""))
    last = switch_source(SwitchAction.HOLD, 2).header.revision
    wait_until(lambda: not switch_source(SwitchAction.GET, 0).unconfirmed, "the source confirms")
    assert at_source.time_to_live(LEASE).granted_ttl == 300
    late = pool.submit(call_once, source.client_port, RangeRequest(b"a"))
    promoted = done(member, SwitchRequest(SwitchAction.PROMOTE, 2, source_id, last))
    assert (promoted.record.is_standby, promoted.record.phase) == (False, Phase.OPEN)
    assert waiting.result().header.revision == last + 1
    assert passed.keep_alive_once(LEASE).ttl == 300
    assert native.get(b"c").count == 1
    assert http_status(own_port, "/readyz") == 200
    assert not late.done()
    switch_source(SwitchAction.DEMOTE, 2, last)
    assert isinstance(late.exception(), IsStandby)
    force_the_old_source(source, old_member, standby_id, last, value)


def force_the_old_source(source, old_member, standby_id, last, value):
    with Client(source.endpoint, timeout=PATIENCE_SECONDS) as client:
        assert_refuses_all_but_local_reads(client, value)
    forced = done(old_member, SwitchRequest(SwitchAction.FORCE, 2, standby_id))
    assert forced.revision == forced.compact_revision == last + 10**9
    with Client(source.endpoint, timeout=PATIENCE_SECONDS) as client:
        assert client.call_any(LeaseKeepAliveRequest(LEASE)).ttl == 0
        assert client.put(b"d", b"").header.revision == forced.revision + 1
