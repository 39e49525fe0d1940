"""Tests archiving to SeaweedFS, a third-party S3 server.

Use `make test-s3` to install SeaweedFS and run these tests.
"""

from __future__ import annotations

import json
import os
import random
import re
import select
import signal
import socket
import socketserver
import subprocess
import threading
import uuid
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests.aged_archive import Age, counting_log, make_older, write_aged
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.ports import free_base_port, free_ports, is_free
from tests.unit.backup.archives import DAY, MONDAY, at, days_of, history_hash, ignored
from tests.unit.backup.history import CLUSTER, History
from tests.unit.commands.backup.command_line import run
from tests.unit.setup.hosts import state, zetcd
from zetcd.backup.archiver import Archiver
from zetcd.backup.catalog import archives_in
from zetcd.backup.points import RestoreTarget
from zetcd.backup.prune import prune
from zetcd.backup.repository import ArchiveKeys, StoredArchive
from zetcd.backup.stores.age_keys import encryptor_for
from zetcd.backup.stores.opening import open_store
from zetcd.client import Client
from zetcd.core.archive.retention import Retention
from zetcd.setup.host import Host

WEED = os.environ.get("WEED", "")
#: Set AGED=1 for as many files as a busy week leaves.
AGE = Age().times(float(os.environ.get("AGED", "0.03")))
pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not WEED, reason="needs SeaweedFS: make test-s3"),
    pytest.mark.timeout(300),
]
_LISTENERS = ("master", "volume", "filer", "s3")


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    directory, ports = tmp_path_factory.mktemp("seaweedfs"), free_ports(8)
    user = {
        "name": "zetcd",
        "credentials": [{"accessKey": "key", "secretKey": "password"}],
        "actions": ["Admin"],
    }
    (directory / "s3.json").write_text(json.dumps({"identities": [user]}))
    command = [
        WEED,
        "server",
        "-s3",
        "-dir=.",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-s3.config=s3.json",
    ]
    command += [
        "-master.volumeSizeLimitMB=256",
        "-volume.max=50",
        "-master.telemetry=false",
        "-s3.port.iceberg=0",
    ]
    for name, port, grpc in zip(_LISTENERS, ports[:4], ports[4:], strict=True):
        command += [f"-{name}.port={port}", f"-{name}.port.grpc={grpc}"]
    shell = [WEED, "shell", f"-master=127.0.0.1:{ports[0]}.{ports[4]}"]

    def has_bucket() -> bool:
        script = "s3.bucket.create -name backups\ns3.bucket.list\n"
        done = subprocess.run(
            shell,
            input=script,
            capture_output=True,
            text=True,
            check=False,
            timeout=PATIENCE_SECONDS,
        )
        return "size:" in done.stdout and not is_free(ports[3])

    with (directory / "log").open("wb") as log:
        server = subprocess.Popen(
            command, cwd=directory, stdout=log, stderr=log, start_new_session=True
        )
    try:
        wait_until(has_bucket, f"SeaweedFS has a bucket; see {directory}/log", 120)
        yield f"http://127.0.0.1:{ports[3]}"
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


@pytest.fixture
def url(endpoint: str, monkeypatch: pytest.MonkeyPatch) -> str:
    for name in [e for e in os.environ if e.startswith("AWS_") or e.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_ENDPOINT_URL", endpoint)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "key")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "password")
    return f"s3://backups/{uuid.uuid4()}"


@pytest.mark.parametrize("checksum", ["", "sha256"])
def test_objects_are_written_once_and_found(url: str, monkeypatch, checksum: str) -> None:
    if checksum:
        monkeypatch.setenv("AWS_CHECKSUM_ALGORITHM", checksum)
    store, large = open_store(url, "--to"), random.Random(1).randbytes(40 << 20)
    store.check("c1/write-check")
    for name, content in (("c1/log/01-a", b"12345"), ("c1/log/02-b", large)):
        assert [store.put(name, [content]), store.put(name, [content[::-1]])] == [True, False]
        assert store.read(name, len(content) + 9, 2) == content[2:]
    assert store.list_objects("c1/log/02-") == [("c1/log/02-b", len(large))]
    assert store.folders() == ["c1"]
    store.delete("c1/log/01-a")
    with pytest.raises(FileNotFoundError):
        store.size("c1/log/01-a")


def test_more_objects_than_one_page_are_listed(url: str) -> None:
    store, names = open_store(url, "--to"), [f"c1/log/{each:04}" for each in range(1010)]
    for each in names:
        store.put(each, [b"1"])
    assert [each.name for each in store.list_objects("c1/")] == names


def test_two_members_archive_and_join_and_every_revision_comes_back(
    url: str, tmp_path: Path
) -> None:
    stored = StoredArchive(open_store(url, "--to"), CLUSTER)
    with closing(History(tmp_path / "one")) as one, closing(History(tmp_path / "two")) as two:
        archivers = []
        for each in (one, two):
            each.name_history(0xA)
            archivers.append(
                Archiver(each.paths, stored, each.seen, seconds_max=0.0, segments_kept=2)
            )
        with closing(archivers[0]), closing(archivers[1]):
            for second in range(1, 21):
                one.add_entries(2)
                two.add_entries(2)
                archivers[second % 2].step(second, second * 1000)
                while archivers[second % 2].join():
                    pass
        assert len(stored.contents().segments) < 20
        for revision in range(1, one.revision + 1, 5):
            with closing(
                at(stored, tmp_path / str(revision), RestoreTarget(revision=revision))
            ) as replay:
                assert history_hash(replay.backend, 0) == history_hash(one.backend, revision)


def test_the_commands_work_on_a_pruned_archive(url: str, tmp_path: Path) -> None:
    stored = StoredArchive(open_store(url, "--to"), CLUSTER)
    with closing(History(tmp_path / "member")) as history:
        days_of(history, stored, 8)
    assert prune(stored, Retention(DAY, 2), MONDAY + 8 * DAY, ignored, removes=True).files
    for typed, expected in (
        (
            ("run", "--data-dir", tmp_path / "member", "--to", url, "--once"),
            "Archived up to entry 9",
        ),
        (("mark", url, "here", "--to-revision", "9", "--wait", "0"), "here marks revision 9"),
        (("now", url), "Base backup written: revision 9"),
        (("list", url), "revision 5 to 9"),
        (("verify", url), "revision 9;"),
        (
            ("restore", "--from", url, "--to-mark", "here", "--data-dir", tmp_path / "new"),
            "Restored revision 9 ",
        ),
    ):
        done = run(*typed)
        assert (done.exit_code, expected in done.output) == (0, True), done.output


def test_refusals_have_their_cause(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "the bucket does not exist" in run("list", "s3://missing/prod").output
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "mistyped")
    assert "the credentials are invalid" in run("list", url).output


@pytest.fixture
def requests(url: str, endpoint: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Counter[str]]:  # noqa: ARG001 - sets the endpoint first
    """Relay all connections to the server, and count the requests by kind."""
    counts: Counter[str] = Counter()
    address = "127.0.0.1", int(endpoint.rpartition(":")[2])

    def relay(client: socket.socket, *_: object) -> None:
        with suppress(ConnectionError), socket.create_connection(address) as server:
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := (ready := select.select([client, server], [], [])[0][0]).recv(1 << 16):
                if line := re.match(rb"([A-Z]+) (\S+) HTTP/1.1", data):
                    counts["LIST" if b"list-type" in line[2] else line[1].decode()] += 1
                (server if ready is client else client).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), relay) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{proxy.server_address[1]}")
        yield counts
        proxy.shutdown()


def upload(root: Path, url: str) -> None:
    store, files = open_store(url, "--to"), filter(Path.is_file, root.rglob("*"))
    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(lambda e: store.put(str(e.relative_to(root)), [e.read_bytes()]), files))


def test_commands_on_an_old_archive_make_few_requests(url, requests, tmp_path) -> None:
    place = "--address", "127.0.0.1", "--port", free_base_port(4)
    assert zetcd("init", "--archive", url, "--dir", tmp_path / "a", *place).exit_code == 0
    host = Host.of(tmp_path / "a")
    secret, key = state(host)[0], f"--identity={host.recovery_file}"
    recipients = (secret.archive.recipient,)
    keys = ArchiveKeys(encryptor_for(recipients), recipients=recipients)
    write_aged(tmp_path / "aged", AGE, secret.cluster_id, keys)
    upload(tmp_path / "aged", url)
    as_operator = "--bump-revision=1000", "--mark-compacted", "--above-archive"
    for extra, *command in (
        (AGE.bases, "backup", "list", url),
        (0, "backup", "get", url, key, "--to-revision=400"),
        (0, "backup", "export", url, tmp_path / "old.db", key, "--to-time=6 days ago"),
        (0, "backup", "log", url, key, f"--from-revision={AGE.segments - 9}"),
        (0, "backup", "mark", url, "old", "--to-revision=400"),
        (0, "backup", "choose", url, f"{secret.cluster_id:016x}-{0:016x}"),
        (0, "backup", "restore", "--from", url, key, f"--data-dir={tmp_path}/c", *as_operator),
        (0, "init", "--restore", host.recovery_file, "--dir", tmp_path / "b", *place),
        (AGE.segments // 6, "backup", "prune", url, "--keep=6d", "--yes"),
        (2 * AGE.segments, "backup", "verify", url, key),
    ):
        requests.clear()
        done = zetcd(*command)
        print(*command[:2], dict(requests))
        assert done.exit_code == 0, done.output
        assert 0 < requests.total() < 300 + AGE.segments // 200 + extra


def test_commands_that_also_ask_a_member_make_few_requests(url, requests, tmp_path) -> None:
    age, root = Age().times(0.01), tmp_path / "aged"
    root.mkdir()
    with Cluster(tmp_path / "cluster", size=1) as cluster:
        node = cluster.nodes[0]
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(age.segments):
                client.put(b"count", b"%d" % number)
        assert run("run", node.config_path, "--to", root, "--once").exit_code == 0
        make_older(root, archives_in(open_store(str(root), "--to"))[0].archive, age)
        upload(root, url)
        member = f"--endpoints=http://127.0.0.1:{node.client_port}"
        for expected, *command in (
            (" 701 ", "recover", node.config_path, "--archive", url),
            ("revision 701", "backup", "prove", url, member),
            ("revision 701", "backup", "now", url),
            (
                "restore: 1;",
                "backup",
                "revert",
                url,
                "count",
                "--to-revision=160",
                "--overwrite",
                member,
            ),
        ):
            requests.clear()
            done = zetcd(*command)
            print(*command[:2], dict(requests))
            assert (done.exit_code, expected in done.output) == (0, True), done.output
            assert 0 < requests.total() < 100


def test_an_archiver_of_an_old_archive_makes_few_requests(url, requests, tmp_path) -> None:
    write_aged(tmp_path / "aged", AGE)
    upload(tmp_path / "aged", url)
    stored = StoredArchive(open_store(url, "--to"), CLUSTER)
    with closing(History(tmp_path / "member")) as history:
        history.commit(counting_log(AGE.segments)[1:])
        with closing(Archiver(history.paths, stored, history.seen, seconds_max=0.0)) as archiver:
            history.add_entries(1)
            for work in (lambda: archiver.step(1.0), archiver.check_archive):
                requests.clear()
                work()
                print("archiver", dict(requests))
                assert 0 < requests.total() < 40 + AGE.segments // 900
            assert archiver.index == AGE.segments + 1
