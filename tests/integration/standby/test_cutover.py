"""Tests the conditions that block a cutover, and a role swap between two zetcd clusters.

The commands run in the test process, so that a test can intervene between steps.
"""

from __future__ import annotations

import socket
import subprocess
from contextlib import closing, suppress
from dataclasses import replace

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.standby.commands import STANDBY, cut_over, expect, typed
from tests.integration.standby.scene import Etcd, Process, Standby, Zetcd
from tests.wording import mentions
from zetcd.client import Client
from zetcd.client.watch_stream import WatchCompacted
from zetcd.core.standby import FORCED_REVISIONS
from zetcd.errors import IsStandby, KeyHidden
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.lease import LeaseKeepAliveRequest
from zetcd.messages.standby import Phase, SwitchAction, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket, socket_path
from zetcd.standby import proof, readiness
from zetcd.standby.cutover import LiftFence
from zetcd.standby.fence import SourceFence
from zetcd.standby.source import SourceClient, SourceError
from zetcd.standby.takeover import promote

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


def alarm(source, action):
    request = pb.AlarmRequest(action=action, memberID=1, alarm="NOSPACE")
    source.call("Maintenance/Alarm", request, pb.AlarmResponse, PATIENCE_SECONDS)


def test_a_configuration_counts_as_edited_only_after_the_member_has_read_it(tmp_path):
    cluster = Cluster(tmp_path, 1)
    (node,) = cluster.nodes

    def problems():
        edited_at = node.config_path.stat().st_mtime
        return [
            e.code for e in readiness.config_edit_problems(node.config, edited_at, is_zetcd=False)
        ]

    # Like a container's entrypoint, the process writes the file before it becomes the member.
    script = '"$1" -c "import pathlib; pathlib.Path(\'$0\').touch()"; exec "$@"'
    node.prefix = ("sh", "-ec", script, str(node.config_path))
    with cluster:
        assert problems() == []
        node.config_path.touch()
        assert problems() == ["not-restarted"]


def test_what_is_in_the_way_of_a_cutover_from_etcd(tmp_path, monkeypatch):
    flags = [f"--quota-backend-bytes={64 * 1024**2}"]
    with (
        Etcd(tmp_path / "etcd", is_secure=True, flags=flags) as etcd,
        Standby(tmp_path / "zetcd", etcd) as standby,
    ):
        (old,), (node,) = etcd.members, standby.nodes
        etcd.client.put(b"key", b"value")
        standby.wait_following()
        code, said = typed(*standby.command("cutover", "--check"))
        assert code == 1
        assert "No changes were made" in said
        assert "set [standby] pass-to" in said
        assert [e.startswith("Note:") for e in said.splitlines() if node.endpoint in e] == [False]
        assert f"Clients that connect to {old.client_url} will bypass the standby" in said

        standby.pass_through()
        standby.wait_following()
        direct = SourceClient(replace(etcd.options, endpoints=(old.hidden_url,)))
        with direct, closing(MemberSocket(node.config)) as member:
            fence = SourceFence(direct, member.request(SwitchRequest(), PATIENCE_SECONDS))
            the_check_lists_all(etcd, node.config, direct, fence, monkeypatch)
            a_dead_command_is_cleared_away(member, fence)
            attempts_that_fail_leave_etcd_as_it_was(etcd, node.config, member, fence)
            revision = etcd.client.put(b"last", b"at etcd").header.revision
            standby.wait_caught_up()
            assert proof.compare(direct, fence, member, revision) == (2, "")

        expect("Ready for a cutover", node.config, etcd.options, check=True)
        said = expect("Now stop etcd", node.config, etcd.options)
        assert mentions(said, "7/7 Prove", "2 keys", f"revision {revision}")
        with direct:
            for attempt in fence.state(PATIENCE_SECONDS).fences:
                fence.send(LiftFence(attempt), PATIENCE_SECONDS)
        assert mentions(
            cut_over(node.config, etcd.options), "Error:", "the source may also be serving them"
        )
        etcd.kill()
        code, said = typed(*standby.command("cutover"))
        assert (code, "Done." in said) == (0, True), said
        assert etcd.client.get(b"last").kvs[0].value == b"at etcd"


def the_check_lists_all(etcd, config, direct, fence, monkeypatch):
    (old,) = etcd.members
    said = cut_over(config, replace(etcd.options, password="wrong"))
    assert "The source refuses the replicator" in said
    assert "root role" in said

    lax = config_with(config, trusted_ca_file="", client_cert_auth=False)
    assert "would accept clients without one" in cut_over(lax, etcd.options, check=True)

    elsewhere = etcd.authority.issue("elsewhere", addresses=("127.0.0.9",))
    other = config_with(config, cert_file=str(elsewhere.certificate), key_file=str(elsewhere.key))
    fence.send(7, PATIENCE_SECONDS)
    alarm(direct, "ACTIVATE")
    with socket.create_connection(("127.0.0.1", old.hidden_port)) as connection:
        stranger = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[connection.fileno()])
    with stranger, monkeypatch.context() as patch:
        # Make the source look like an etcd 3.5 whose store is full.
        patch.setattr(readiness, "_WEAK_FENCE", ("3.",))
        patch.setattr(readiness, "_NEAR_QUOTA", 0.0)
        said = cut_over(other, etcd.options)
    for text in (
        "No changes were made",
        f"cat (pid {stranger.pid}) is connected directly to etcd on port {old.hidden_port}, bypassing",
        "still blocked by cutover attempt 7",
        "The source has an active NOSPACE alarm",
        (
            "of its 64.0 MiB quota. A cutover sets a fence to block writes, but in this etcd version "
            "a NOSPACE alarm would override the fence. Compact and"
        ),
        "would reject this member's certificate",
    ):
        assert text in said
    alarm(direct, "DEACTIVATE")
    fence.send(LiftFence(7), PATIENCE_SECONDS)


def config_with(config, **files):
    security = replace(config.client_transport_security, **files)
    return replace(config, client_transport_security=security)


def hold(member, fence):
    """Request a hold, as the cutover command does first, and return the attempt number."""
    attempt = member.request(SwitchRequest(), PATIENCE_SECONDS).record.attempt + 1
    member.request(SwitchRequest(SwitchAction.HOLD, attempt, fence.peer), PATIENCE_SECONDS)
    return attempt


def wait_open(member):
    def is_open():
        return member.request(SwitchRequest(), PATIENCE_SECONDS).record.phase is Phase.OPEN

    wait_until(is_open, "the attempt is abandoned")


def a_dead_command_is_cleared_away(member, fence):
    """Simulate a dead cutover command whose alarm arrives after the replicator has abandoned the hold."""
    attempt = hold(member, fence)
    wait_open(member)
    fence.send(attempt, PATIENCE_SECONDS)
    wait_until(lambda: not fence.state(PATIENCE_SECONDS).fences, "the alarm is disarmed")


def attempts_that_fail_leave_etcd_as_it_was(etcd, config, member, fence):
    def faster_command():
        attempt = hold(member, fence)
        for action in (SwitchAction.ABANDON, SwitchAction.RESUME):
            member.request(SwitchRequest(action, attempt, fence.peer), PATIENCE_SECONDS)

    said = expect(
        "Another cutover is in progress", config, etcd.options, after=("2/7", faster_command)
    )
    assert "this command made no changes" in said

    def overdue():
        wait_open(member)

    said = expect(
        "The source continues to serve clients", config, etcd.options, after=("4/7", overdue)
    )
    assert "6/7" not in said
    wait_until(lambda: not fence.state(PATIENCE_SECONDS).fences, "the alarm is disarmed")


def test_two_clusters_exchange_their_roles_and_one_is_lost(tmp_path):
    delay = tmp_path / "delay"
    with (
        Cluster(tmp_path / "east", 1, f'[wal]\ntest-fdatasync-delay-file = "{delay}"\n') as east,
        Standby(tmp_path / "west", Zetcd(east)) as west,
        Process(tmp_path / "replicator.log") as replicator,
    ):
        (first,), (second,) = east.nodes, west.nodes
        from_east, from_west = Zetcd(east).options, Zetcd(west).options
        replicator.run(*STANDBY, "run", first.config_path, *Zetcd(west).source_flags())
        with Client(first.endpoint, timeout=PATIENCE_SECONDS) as a, west.client() as b:
            lease = a.lease_grant(600).id
            # Make the final comparison span several pages, since the old primary may close the connection between
            # pages.
            for number in range(120):
                a.put(b"filler/%d" % number, bytes(20_000))
            revision = a.put(b"lock", b"east", lease=lease).header.revision
            west.wait_following()
            said = cut_over(second.config, from_west)
            assert "not seeded from this source" in said
            assert "Check the --from flag" in said
            wait_until(socket_path(first.config).exists, "the primary knows of its replicator")
            assert "is a primary" in cut_over(first.config, from_west)
            delay.write_text("550")
            assert "3/7" not in expect("A disk or the network is slow", second.config, from_east)
            delay.write_text("0")

            with a.watch(b"key") as at_east, b.watch(b"key") as at_west:
                said = expect("The source is now this cluster's standby.", second.config, from_east)
                assert "7/7 Prove   121 keys" in said
                assert b.keep_alive_once(lease).ttl == 600
                assert b.put(b"key", b"west").header.revision == revision + 1
                with pytest.raises(IsStandby):
                    a.put(b"key", b"refused")

                expect("The source is now this cluster's standby.", first.config, from_west)
                assert a.put(b"key", b"east", prev_kv=True).prev_kv.value == b"west"
                assert a.keep_alive_once(lease).ttl == 600
                for watch in (at_east, at_west):
                    assert values_of(watch, 2) == [b"west", b"east"]

            a.put(b"leader", b"east", lease=a.lease_grant(60).id)
            wait_until(lambda: b.get(b"leader", serializable=True).kvs, "the standby has the key")
            replicator.kill()
            with closing(MemberSocket(first.config)) as member, SourceClient(from_west) as source:
                # Simulate a cutover to the west region that is interrupted at this point by a partition between the
                # regions.
                wait_until(
                    lambda: (
                        (found := second.status())
                        and found.verdict.standby
                        and not found.verdict.standby.is_source_lost
                    ),
                    "the source answers",
                )
                west.replicators[0].kill()
                record = member.request(SwitchRequest(), PATIENCE_SECONDS).record
                held = SwitchRequest(SwitchAction.HOLD, record.attempt + 1, record.peer)
                member.request(held, PATIENCE_SECONDS)
                a_disaster_tells_everybody(second, b, source, lease, revision + 3)
            promote(first.config, print, loses_writes=True)
            assert a.put(b"key", b"freed").header.revision > FORCED_REVISIONS


def values_of(watch, count):
    values = []
    while len(values) < count:
        values += [each.kv.value for each in watch.next(timeout=PATIENCE_SECONDS).events]
    return values


def a_disaster_tells_everybody(node, client, source, lease, revision):
    line = (*STANDBY, "promote", node.config_path)
    code, said = typed(*line)
    assert code == 1
    assert f"This cluster is at revision {revision}." in said
    assert "No changes were made" in said

    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"lock"))
    stream = source.stream("Watch/Watch", request, pb.WatchResponse, ends=False)
    assert stream.next(PATIENCE_SECONDS).created
    with (
        client.watch(b"lock") as watch,
        socket.create_connection(("127.0.0.1", node.client_port), PATIENCE_SECONDS) as idle,
    ):
        idle.sendall(b"GET /version HTTP/1.1\r\nHost: west\r\n\r\n")
        assert idle.recv(65536)
        code, said = typed(*line, "--lose-writes")
        assert (code, "Promoted" in said) == (0, True), said
        with pytest.raises(WatchCompacted):
            watch.next(timeout=PATIENCE_SECONDS)
        with pytest.raises(SourceError):
            stream.next(PATIENCE_SECONDS)
        with suppress(ConnectionResetError):
            while idle.recv(65536):
                continue
    assert client.call_any(LeaseKeepAliveRequest(lease)).ttl <= 0
    with pytest.raises(KeyHidden):
        client.delete(b"leader", range_end=b"leaders", prev_kv=True, timeout=2)
    assert client.put(b"key", b"alone").header.revision > FORCED_REVISIONS
    with closing(MemberSocket(node.config)) as member:
        # No replicator has reported the source as lost, so the promotion does not claim precedence over it.
        assert member.request(SwitchRequest(), PATIENCE_SECONDS).record.attempt < FORCED_REVISIONS
    lines = []
    promote(node.config, lines.append, loses_writes=True)
    assert ["already" in each for each in lines] == [True]
