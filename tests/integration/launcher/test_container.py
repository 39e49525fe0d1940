"""Runs the image's command ``etcd`` as a local process, and real etcd on the directories of zetcd."""

import re
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from bench.peers.build import BuildUnavailable, build_program
from bench.systems.member import MemberProcess
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.launcher.members import READY, Member, cluster_arguments
from zetcd.client import Client
from zetcd.commands.zetcdutl.main import run
from zetcd.errors import UserEmpty
from zetcd.runtime.files.etcd_files import has_etcd_data
from zetcd.runtime.files.stamps import MemberDirectories, stamp_new

pytestmark = pytest.mark.integration

_IMAGE = ("zetcd.commands.etcd.container",)
ROOT = Path(__file__).parents[3]
_PASSWORD = {"ETCD_ROOT_PASSWORD": "open sesame"}


def _start(directory, arguments, variables):
    # With a stamp, the directory counts as used, so this machine's mounts do not matter.
    data = directory / "data"
    (data / "wal").mkdir(parents=True)
    stamp_new(MemberDirectories(data, data / "wal"), "first started")
    return Member(directory, arguments, variables, program=_IMAGE)


def test_no_client_port_opens_before_the_password_is_set(tmp_path):
    arguments, urls = cluster_arguments(size=2, extra=("--data-dir", "data"))

    def start(number):
        return _start(tmp_path / str(number), arguments[number], _PASSWORD)

    with ExitStack() as stack:
        first = stack.enter_context(start(0))
        first.wait_for("cannot confirm yet that authentication is enabled")
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", urlsplit(urls[0]).port)).close()
        members = [first, stack.enter_context(start(1))]
        for member, url in zip(members, urls, strict=True):
            member.wait_for(READY)
            said = member.messages()
            assert said.index("authentication is enabled") < said.index(READY)
            with Client(url) as client, pytest.raises(UserEmpty):
                client.get("a", serializable=True)
            assert "sesame" not in str([member.lines(), member.processes()[0].environ()])
        with Client(urls, user="root", password="open sesame") as client:
            assert client.auth_status().is_enabled
            assert client.role_list().roles == ("root",)
        (tmp_path / "etcdctl").symlink_to(Path(sys.executable).with_name("zetcdctl"))
        variables = _PASSWORD | {
            "PATH": f"{tmp_path}:/usr/bin:/bin",
            "ETCD_ADVERTISE_CLIENT_URLS": urls[0],
            "ETCDCTL_PASSWORD": "of another user",
        }
        subprocess.run([ROOT / "deploy/image/etcd-healthcheck"], env=variables, check=True)


def test_a_password_that_cannot_be_set_ends_the_start(tmp_path):
    (arguments,), _ = cluster_arguments(size=1, extra=("--data-dir", "data"))
    with _start(tmp_path, arguments, {"ETCD_ROOT_PASSWORD": "x" * 73}) as member:
        assert member.process.wait(PATIENCE_SECONDS) == 1
        assert "72 bytes" in str(member.lines())
        assert READY not in member.messages()


@pytest.fixture
def etcd():
    try:
        return build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(str(error))


def test_etcd_refuses_a_volume_whose_stale_files_were_deleted_as_documented(tmp_path, etcd):
    (arguments,), _ = cluster_arguments(size=1, extra=("--data-dir", "etcd"))
    with MemberProcess([etcd, *arguments], directory=tmp_path):
        wait_until(lambda: any(tmp_path.glob("etcd/member/wal/*.wal")), "etcd has a log")
    page = (ROOT / "docs/compose.md").read_text()
    (script,) = re.findall(r"sh -c '(.*cd /etcd/member .*)'", page)
    command = ["sh", "-c", script.replace(" /etcd/", " etcd/")]
    assert subprocess.call(command, cwd=tmp_path) != 0, "nothing is deleted without an import"
    assert has_etcd_data(tmp_path / "etcd")
    (tmp_path / "etcd/zetcd/wal").mkdir(parents=True)
    subprocess.run(command, cwd=tmp_path, check=True)
    assert not has_etcd_data(tmp_path / "etcd")
    refused = subprocess.run(
        [etcd, *arguments], cwd=tmp_path, capture_output=True, timeout=PATIENCE_SECONDS, check=False
    )
    assert b"wal: file not found" in refused.stderr


@pytest.mark.parametrize("flags", [(), ("--wal-dir", "disk")])
def test_etcd_refuses_the_data_of_zetcd(tmp_path, flags, capsys, etcd):
    (arguments,), (url,) = cluster_arguments(size=1, extra=("--data-dir", "data", *flags))
    with Member(tmp_path, arguments) as member, Client(url) as client:
        member.wait_for(READY)
        client.put("a", "1")
        member.end(signal.SIGKILL)
    refused = subprocess.run(
        [etcd, *arguments], cwd=tmp_path, capture_output=True, timeout=PATIENCE_SECONDS, check=False
    )
    assert refused.returncode
    assert (tmp_path / "data/member/snap/db").exists()
    assert run(["import", f"{tmp_path}/data", "--data-dir", f"{tmp_path}/new"])
    assert not (tmp_path / "new").exists(), capsys.readouterr()
    with Member(tmp_path, arguments) as member, Client(url) as client:
        wait_until(lambda: member.messages().count(READY) == 2, "the member serves again")
        assert client.get("a").kvs[0].value == b"1"
        member.end(signal.SIGTERM)
