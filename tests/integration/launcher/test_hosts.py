"""Tests members on realistic hosts, with incorrect clocks, startup scripts and hardened systemd units."""

from __future__ import annotations

import os
import signal
import sys
from contextlib import ExitStack
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.launcher.members import READY, Member, cluster_arguments
from zetcd.client import Client
from zetcd.errors import InvalidAuthToken

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
HARDENED = Path(__file__).parents[1] / "hardened.py"
#: Runs a command with an overlay file system at ``volume``.
ON_OVERLAY = """
mkdir -p lower/data upper work volume
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work none volume
exec "$@"
"""


def accepts(url: str, token: str) -> bool:
    try:
        with Client(url, token=token, timeout=PATIENCE_SECONDS) as client:
            client.get("key")
    except InvalidAuthToken:
        return False
    return True


def token_from(url: str) -> str:
    with Client(url, timeout=PATIENCE_SECONDS) as client:
        return client.authenticate("root", "secret").token


@pytest.mark.skipif(FAKETIME is None, reason="libfaketime is not installed")
def test_members_whose_clocks_differ_accept_each_others_tokens(tmp_path: Path) -> None:
    arguments, urls = cluster_arguments(extra=("--bcrypt-cost", "4"))
    fake = {"LD_PRELOAD": str(FAKETIME), "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    fake |= {"FAKETIME_DISABLE_SHM": "1", "NO_FAKE_STAT": "1"}
    clocks = [{}, fake | {"FAKETIME": "+10m"}, fake | {"FAKETIME": "-1d"}]
    with ExitStack() as stack:
        members = [
            stack.enter_context(Member(tmp_path / str(each), arguments[each], clocks[each]))
            for each in range(3)
        ]
        for member in members:
            member.wait_for(READY)
        with Client(urls[0], timeout=PATIENCE_SECONDS) as client:
            client.user_add("root", "secret")
            client.user_grant_role("root", "root")
            client.auth_enable()
        wait_until(
            lambda: all(accepts(url, token) for token in map(token_from, urls) for url in urls),
            "every member accepts the tokens of every member",
        )


def test_start_scripts_find_the_directory_and_the_log_line_of_etcd(tmp_path: Path) -> None:
    arguments, _ = cluster_arguments(size=2, extra=("--data-dir", "data"))
    with Member(tmp_path / "0", arguments[0]) as member, Member(tmp_path / "1", arguments[1]):
        member.wait_for("established TCP streaming connection with remote peer")
    assert (tmp_path / "0/data/member/wal").is_dir()
    assert not (tmp_path / "0/data/member/snap/db").exists(), "a backup script would copy it"


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")
@pytest.mark.parametrize("peer_scheme", ["http", "https"])
def test_a_member_in_a_hardened_unit_on_an_overlay_survives_a_kill(
    tmp_path: Path, peer_scheme: str
) -> None:
    extra = ("--data-dir", "volume/data", "--peer-auto-tls")
    (arguments,), (url,) = cluster_arguments(peer_scheme=peer_scheme, size=1, extra=extra)
    prefix = ["unshare", "--mount", "sh", "-ec", ON_OVERLAY, "sh"]
    prefix += [sys.executable, "-P", str(HARDENED), str(tmp_path)]
    for version, ending in enumerate((signal.SIGKILL, signal.SIGTERM), 1):
        (tmp_path / "log").unlink(missing_ok=True)
        with Member(tmp_path, arguments, prefix=prefix) as member:
            member.wait_for(READY)
            with Client(url, timeout=PATIENCE_SECONDS) as client:
                client.put("key", "value")
                assert client.get("key").kvs[0].version == version
                client.defragment()
                client.save_snapshot(len)
            with urlopen(f"{url}/metrics", timeout=PATIENCE_SECONDS) as page:
                assert b"process_resident_memory_bytes" in page.read()
            assert member.end(ending) == -ending
            assert not [each for each in member.lines() if each["level"] == "error"]


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")
def test_a_member_names_the_system_calls_that_a_filter_must_allow(tmp_path: Path) -> None:
    (arguments,), _ = cluster_arguments(size=1)
    prefix = ["unshare", "--mount", sys.executable, "-P", str(HARDENED), str(tmp_path)]
    with Member(tmp_path, arguments, {"FATAL_CALLS": "sched_setscheduler"}, prefix) as member:
        (calls,) = wait_until(
            lambda: [each["calls"] for each in member.lines() if "calls" in each], "the advice"
        )
    assert "sched_setscheduler" in calls
