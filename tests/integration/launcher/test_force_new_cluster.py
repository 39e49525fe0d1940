"""Tests the usual etcd recovery from quorum loss: starting a survivor with ``--force-new-cluster``."""

from __future__ import annotations

import contextlib
import signal
import time
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.launcher.calls import client_of, everything, names, put
from tests.integration.launcher.members import READY, Member, cluster_arguments, start_again
from tests.wording import mentions
from zetcd.common.revisions import clock_floor
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

FLAG = "--force-new-cluster"
DONE = "forced a new cluster: this member is the only one now, and has kept its data"
IGNORED = (
    "ignoring --force-new-cluster because it was already applied: members added since then are kept"
)


def watch_from(url: str, revision: int) -> pb.WatchResponse:
    """Return the first watch response after the "created" response."""
    request = pb.WatchRequest(create_request={"key": b"since", "start_revision": revision})
    with client_of(url) as client:
        stream = client.stream("Watch.Watch", iter([request]), pb.WatchResponse)
        return next(each for each in stream if not each.created)


def test_a_survivor_goes_on_alone_and_takes_in_new_members(tmp_path: Path) -> None:
    arguments, urls = cluster_arguments(size=4)
    peers = [each[each.index("--listen-peer-urls") + 1] for each in arguments]
    founders = ",".join(f"infra{each}={peers[each]}" for each in range(3))
    for each in arguments:
        each[each.index("--initial-cluster") + 1] = founders
    directories = [tmp_path / f"infra{each}" for each in range(4)]
    with contextlib.ExitStack() as stack:
        members = [
            stack.enter_context(Member(directories[each], arguments[each])) for each in range(3)
        ]
        for member in members:
            member.wait_for(READY)
        with client_of(urls[0]) as client:
            lease = pb.LeaseGrantRequest(ID=7, TTL=600)
            client.call("Lease.LeaseGrant", lease, pb.LeaseGrantResponse)
        revision = put(urls[0], b"before", lease=7)
        before = everything(urls[0])
        for member in members:
            member.end(signal.SIGKILL)

    floor = clock_floor(time.time())
    with start_again(directories[0], [*arguments[0], FLAG]) as survivor:
        survivor.wait_for(DONE)
        survivor.wait_for(READY)
        assert everything(urls[0]) == before
        first = put(urls[0], b"since") - 1
        assert floor <= first <= clock_floor(time.time())
        assert watch_from(urls[0], revision + 5).compact_revision == first
        assert names(urls[0]) == ["infra0"]

        # When a lost member comes back, it learns that it has been removed and shuts down.
        with Member(directories[1], arguments[1]) as former:
            assert former.process.wait(PATIENCE_SECONDS) == 0

        with client_of(urls[0]) as client:
            request = pb.MemberAddRequest(peerURLs=[peers[3]])
            client.call("Cluster.MemberAdd", request, pb.MemberAddResponse)
        joining = arguments[3]
        joining[joining.index("--initial-cluster-state") + 1] = "existing"
        joining[joining.index("--initial-cluster") + 1] = f"infra0={peers[0]},infra3={peers[3]}"
        with Member(directories[3], joining) as added:
            added.wait_for(READY)
            # Simulate a reboot with the flag accidentally left in the unit file.
            survivor.end(signal.SIGTERM)
            with start_again(directories[0], [*arguments[0], FLAG]) as again:
                again.wait_for(IGNORED)
                again.wait_for(READY)
                assert names(urls[0]) == ["infra0", "infra3"]
                assert [each.key for each in everything(urls[3])] == [b"before", b"since"]


def test_a_directory_without_data_is_refused(tmp_path: Path) -> None:
    """Serving an empty store at a known address would be worse than not starting at all."""
    (arguments,), _ = cluster_arguments(size=1)
    with Member(tmp_path / "infra0", [*arguments, FLAG]) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 1
    (error,) = [
        str(line["error"]) for line in member.lines() if line["msg"] == "failed to start etcd"
    ]
    assert f"none was found in {tmp_path}/infra0/infra0.etcd" in error
    assert mentions(error, "--data-dir", "--wal-dir")
    assert not (tmp_path / "infra0" / "infra0.etcd").exists()
