"""Checks zetcdctl's exit codes and jobs while members are down."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.integration.zetcdctl import Control
from tests.waiting import wait_until
from tests.wording import mentions
from zetcd import testing
from zetcd.client import Client, LeaseSession
from zetcd.commands.zetcdctl.main import run
from zetcd.errors import DEADLINE_TEXT, NoLeader

pytestmark = pytest.mark.integration

NEED_A_QUORUM = """
put k v; put k v --ttl=5; get k; del k; compaction 1; lock l true; elect e v; elect e --listen
lease grant 5; lease revoke 1; lease timetolive 1; lease list; lease keep-alive --once 1
member add m --peer-urls=http://127.0.0.1:1; member remove 1; member promote 1; move-leader 1
endpoint health; status --check; alarm disarm; auth enable; auth disable
user add u:p; user delete u; user list; role add r; role list; limit list; children /; history k
"""


@pytest.fixture(scope="module")
def cluster():
    with testing.Cluster(3) as cluster:
        yield cluster


def test_a_job_succeeds_although_its_only_member_and_leader_is_killed(cluster, tmp_path):
    """The TTL is long only because a busy machine restarts a member slowly."""
    leader = cluster.leader()
    script = f"echo started; until [ -e {tmp_path}/done ]; do sleep 0.1; done"
    arguments = ("lock", "job", "--ttl=1h", "--command-timeout=1m", "--", "sh", "-c", script)
    with Control([leader.endpoint]).started(*arguments) as holder:
        holder.lines(1)
        cluster.kill(leader)
        (tmp_path / "done").touch()
        cluster.restart(leader)
        assert holder.wait() == 0


def test_a_job_keeps_its_exit_code_if_its_lock_cannot_be_released(cluster, tmp_path):
    member = cluster.members[0]
    script = f"echo started; until [ -e {tmp_path}/done ]; do sleep 0.1; done; exit 7"
    arguments = ("lock", "kept", "--ttl=1h", "--keep-running", "--", "sh", "-c", script)
    with Control([member.endpoint]).started(*arguments) as holder:
        holder.lines(1)
        cluster.kill(member)
        (tmp_path / "done").touch()
        assert holder.wait() == 7
    cluster.restart(member)


def test_a_lease_that_cannot_be_renewed_is_not_called_expired(cluster):
    member = cluster.members[0]
    with Client([each.endpoint for each in cluster.members], timeout=60) as client:
        lease = client.lease_grant(5).id
        # The session keeps the lease alive through the other members.
        with LeaseSession(client, lease_id=lease):
            with Control([member.endpoint]).started("lease", "keep-alive", f"{lease:x}") as keeper:
                while "keepalived" not in keeper.lines(1)[0]:
                    pass
                cluster.kill(member)
                while "keepalived" in (line := keeper.lines(1)[0]):
                    pass
                assert ("may have expired" in line, keeper.wait()) == (True, 1)
            cluster.restart(member)


def test_a_watch_without_a_quorum_warns_and_resumes_over_both_protocols(cluster):
    survivor, *others = cluster.members
    controls = [Control([each]) for each in (survivor.endpoint, survivor.http_endpoint)]
    with Client(survivor.endpoint, timeout=60) as client, ExitStack() as stack:
        first = client.put("watched", "before").header.revision
        arguments = ("watch", "watched", f"--rev={first}", "--command-timeout=3s")
        watches = [stack.enter_context(each.started(*arguments)) for each in controls]
        assert [each.lines(3) for each in watches] == [["PUT", "watched", "before"]] * 2
        for each in others:
            cluster.kill(each)
        for each in watches:
            assert mentions(each.lines(1)[0], "Warning", NoLeader.text, "--rev")
        for each in [stack.enter_context(each.started(*arguments)) for each in controls]:
            assert (each.lines(1), each.wait()) == ([f"Error: {DEADLINE_TEXT}: {NoLeader.text}"], 1)
        for each in others:
            cluster.restart(each)
        client.put("watched", "after")
        assert [each.lines(3) for each in watches] == [["PUT", "watched", "after"]] * 2


def test_no_command_reports_success_without_a_quorum(cluster, capfd):
    survivor, *others = cluster.members
    for each in others:
        cluster.kill(each)
    flags = ["--endpoints", survivor.endpoint, "--command-timeout=0.2s"]
    with Client(survivor.endpoint, timeout=60) as client:
        wait_until(lambda: not client.status().leader)
    commands = NEED_A_QUORUM.strip().replace("\n", "; ").split("; ")
    assert [each for each in commands if not run([*flags, *each.split()])] == []
    capfd.readouterr()
    for endpoint in (survivor.endpoint, survivor.http_endpoint):
        for each in ("put k v", "get k", "lease grant 5", "user list", "--user=a:b get k"):
            assert run(["--endpoints", endpoint, "--command-timeout=0.3s", *each.split()])
            assert "context deadline exceeded" in capfd.readouterr().err, (endpoint, each)
