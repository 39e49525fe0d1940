"""Checks that a saved copy has every acknowledged write, or is marked as unconfirmed."""

from __future__ import annotations

import pytest

from tests.integration.backups import backup
from tests.integration.cluster import Cluster, client_of, wait_until
from tests.integration.joining import new_node, wait_started, write_joining_config
from zetcd.backup.member_state import poll
from zetcd.client import Client, UnconfirmedSnapshot
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run
from zetcd.commands.zetcdutl.files import open_snapshot
from zetcd.core.etcd_snapshot import status_of
from zetcd.messages.cluster import AlarmMember, AlarmType

pytestmark = pytest.mark.integration


def revision_of(file):
    with open_snapshot(file, verifies=True, is_looked_up=True) as reader:
        return status_of(reader).revision


def test_only_a_lost_quorum_keeps_a_voter_or_a_learner_from_saving(tmp_path, capfd):
    file, unconfirmed = tmp_path / "s.db", tmp_path / "s.db.unconfirmed"

    def save(endpoint, *flags):
        return run(["--endpoints", endpoint, "snapshot", "save", *flags, str(file)])

    with Cluster(tmp_path, 2) as cluster:
        voter, other = cluster.nodes
        learner = new_node(cluster, "learner")
        with client_of(cluster) as client:
            added = client.member_add((learner.peer_url,), is_learner=True)
            write_joining_config(learner, added.members)
            cluster.nodes.append(learner)
            learner.start()
            wait_started(client, learner)
            revision = client.put(b"key", b"value").header.revision
            client.alarm_activate(AlarmMember(1, AlarmType.NOSPACE))
            client.alarm_activate(AlarmMember(1, AlarmType.CORRUPT))
        endpoints = [voter.endpoint, learner.endpoint, f"http://127.0.0.1:{learner.client_port}"]
        for each in endpoints:
            assert save(each) == Exit.SUCCESS
            assert revision_of(file) == revision
            file.unlink()
        assert "Warning" not in capfd.readouterr().err

        other.kill()
        for each in endpoints:
            assert save(each) == Exit.ERROR
            told = capfd.readouterr()
            assert (told.out, "--allow-unconfirmed" in told.err) == ("", True), told.err
            assert (file.exists(), revision_of(unconfirmed)) == (False, revision)
            unconfirmed.unlink()
        assert save(voter.endpoint, "--allow-unconfirmed") == Exit.SUCCESS
        assert (revision_of(file), unconfirmed.exists()) == (revision, False)
        assert "Warning" in capfd.readouterr().err

        written = bytearray()
        with Client(voter.endpoint, timeout=1) as client:
            with pytest.raises(UnconfirmedSnapshot, match="allow_unconfirmed"):
                client.save_snapshot(written.extend, timeout=60)
            assert not written
            client.save_snapshot(written.extend, allow_unconfirmed=True, timeout=60)
        file.write_bytes(written)
        assert revision_of(file) == revision


def test_one_run_of_the_archiver_fails_at_a_member_without_a_leader(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        node, other = cluster.nodes
        once = ("run", node.config_path, "--to", tmp_path, "--once")
        other.kill()
        wait_until(
            lambda: (seen := poll(node.config)).is_running and not seen.has_leader, "no leader"
        )
        backup(*once, code=Exit.ERROR)
        backup(*once, "--allow-unconfirmed")
        node.stop()
        backup(*once)
