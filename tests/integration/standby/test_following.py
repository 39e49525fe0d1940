"""Checks that a standby replicates a real etcd, and reports the reason if it cannot."""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.cluster import wait_until
from tests.integration.monitoring import metrics
from tests.integration.standby.queries import leases_of, logs_in, state_of, wait_finding
from tests.integration.standby.scene import Etcd, Standby
from zetcd.commands.zetcdutl.main import run as zetcdutl
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.standby.run import Replicator
from zetcd.standby.source import SourceClient, SourceError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]


def call(etcd, method, kind, *requests):
    with SourceClient(etcd.options) as source:
        return source.calls(method, requests, kind, 20)


def assert_equal(standby):
    standby.wait_caught_up()
    with standby.client() as client:
        own = client.get(b"/", range_end=b"0", serializable=True)
    assert own.kvs
    assert own.kvs == standby.origin.client.get(b"/", range_end=b"0").kvs


def takes(etcd, puts):
    """Return whether etcd accepts the puts. On a busy machine, a write may time out."""
    try:
        call(etcd, "KV/Put", pb.PutResponse, *puts)
    except SourceError:
        return False
    return True


def test_three_members_with_tls_and_users_are_followed(tmp_path):
    with (
        Etcd(tmp_path / "etcd", size=3, is_secure=True) as etcd,
        Standby(tmp_path / "zetcd", etcd, size=3) as standby,
    ):
        node = standby.nodes[0]
        grants = [pb.LeaseGrantRequest(ID=each, TTL=600 + each) for each in (1, 2, 3)]
        call(etcd, "Lease/LeaseGrant", pb.LeaseGrantResponse, *grants)
        etcd.client.put(b"/a", b"1", lease=1)
        # Deleting these keys creates a single revision that is delivered in several fragments.
        large = [pb.PutRequest(key=b"/%d" % n + bytes(200_000), lease=2) for n in range(12)]
        wait_until(lambda: takes(etcd, large), "etcd has the large keys")
        call(etcd, "Lease/LeaseRevoke", pb.LeaseRevokeResponse, pb.LeaseRevokeRequest(ID=2))
        assert_equal(standby)
        wait_until(lambda: leases_of(node) == {1: 601, 3: 603}, "the leases are the source's")

        revision = etcd.revision()
        etcd.client.compact(revision)
        wait_until(lambda: state_of(node).compact_revision == revision, "the standby compacts")
        etcd.client.user_add("later", "a later password")
        etcd.client.user_grant_role("later", "root")
        wait_until(lambda: logs_in(node, "later", "a later password"), "the new user logs in")
        wait_until(lambda: node.status().verdict.standby.is_following, "the verdict says so")

        standby.replicators[standby.nodes.index(standby.leader())].kill()
        etcd.members[0].kill()
        etcd.members[0].start()
        etcd.wait_serving(etcd.members[0])
        etcd.client.put(b"/a", b"2")
        assert_equal(standby)


def test_a_watch_ends_if_pass_to_changed_while_it_was_connecting(tmp_path):
    with ThreadPoolExecutor() as threads, Etcd(tmp_path / "etcd") as etcd:
        (node,), (member,) = Standby(tmp_path / "zetcd", etcd).nodes, etcd.members
        with node.config_path.open("a") as file:
            file.write(f'\n[standby]\npass-to = "127.0.0.1:{member.hidden_port}"\n')
        replicator = Replicator(node.config, node.config_path, etcd.options)
        with SourceClient(etcd.options, pass_to="") as outdated:
            watch = threads.submit(replicator._watch, outdated, None)
            wait_until(watch.done, "the watch gives up its route")
        watch.result()


def test_the_buffer_outlasts_a_compaction_and_a_source_that_does_not_fit_is_named(tmp_path, capsys):
    with Etcd(tmp_path / "etcd") as etcd, Etcd(tmp_path / "other") as other:
        standby, member = Standby(tmp_path / "zetcd", etcd), etcd.members[0]
        (node,), (replicator,) = standby.nodes, standby.replicators

        def run_again(*flags):
            replicator.kill()
            standby.start_replicator(0, *flags)

        try:
            standby.start_replicator()
            wait_until(lambda: "watching" in replicator.log(), "the replicator buffers")
            # etcd syncs new watchers every 100 ms. Compacting any sooner would cancel the replicator's watcher.
            synced = "\netcd_debugging_mvcc_slow_watcher_total 0\n"
            wait_until(lambda: synced in metrics(member), "etcd has synced the watcher")
            etcd.client.put(b"/a", b"1")
            snapshot = etcd.save(tmp_path / "seed.db")
            same = ["--name", member.name, "--initial-advertise-peer-urls", member.peer_url]
            same += ["--data-dir", str(tmp_path / "same")]
            assert zetcdutl(["snapshot", "restore", str(snapshot), "--standby", *same])
            assert "a different --initial-cluster-token" in capsys.readouterr().err
            for value in (b"2", b"3", b"4"):
                etcd.client.put(b"/a", value)
            standby.seed(snapshot)
            etcd.client.compact(etcd.revision())
            node.start()
            assert_equal(standby)

            wait_until(lambda: "\nzetcd_standby_following 1" in metrics(node), "it is reported")
            run_again("--from", other.members[0].client_url)
            wait_finding(standby, "standby-wrong-source")
            wait_until(lambda: "\nzetcd_standby_following 0" in metrics(node), "that is reported")

            replicator.kill()
            for value in (b"5", b"6"):
                etcd.client.put(b"/a", value)
            etcd.client.compact(etcd.revision())
            run_again()
            wait_finding(standby, "standby-source-compacted")

            # Recreate the source with the same cluster id but different changes at the same revisions.
            replicator.kill()
            member.kill()
            shutil.rmtree(member.data_dir)
            member.start()
            etcd.wait_serving(member)
            call(etcd, "KV/Put", pb.PutResponse, *[pb.PutRequest(key=b"/b")] * 9)
            run_again()
            wait_finding(standby, "standby-diverged")
            assert standby.revision_of(node) == 5

            etcd.client.user_add("root", "a password")
            etcd.client.role_add("root")
            etcd.client.user_grant_role("root", "root")
            etcd.client.auth_enable()
            run_again()
            wait_finding(standby, "standby-denied")
        finally:
            standby.close()
