"""Tests for archives in an object store, using a small S3 server on loopback and dummy credentials."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.s3_server import FAULTS, Answer, S3Server, s3_server
from tests.unit.backup.archives import at, history_hash, ignored
from tests.unit.backup.history import CLUSTER, History
from tests.unit.backup.stores.conftest import SECRET
from zetcd.backup.archiver import Archiver
from zetcd.backup.catalog import archives_in
from zetcd.backup.member_state import MemberObservation
from zetcd.backup.points import RestoreTarget
from zetcd.backup.repository import StoredArchive
from zetcd.backup.run import POLL_SECONDS, ArchiverLoop, open_archiver
from zetcd.backup.stores.object_store import StoredObject
from zetcd.backup.stores.opening import open_store
from zetcd.backup.verify import verify
from zetcd.config import config_from_table
from zetcd.errors import InvalidArgument

cloud = pytest.importorskip("zetcd.backup.stores.cloud", reason="zetcd[backup] is not installed")


def test_objects_are_written_once(server: S3Server) -> None:
    store = open_store("s3://bucket/prod", "--to")
    assert store.put("c1/log/a", [b"12", b"345"])
    assert not store.put("c1/log/a", [b"other"])
    assert server.objects == {"prod/c1/log/a": b"12345"}
    assert (store.read("c1/log/a", 2, 1), store.read("c1/log/a", 99, 3)) == (b"23", b"45")
    assert store.size("c1/log/a") == 5
    store.delete("c1/log/a")
    store.delete("c1/log/a")
    with pytest.raises(FileNotFoundError):
        store.size("c1/log/a")
    with pytest.raises(FileNotFoundError):
        store.read("c1/log/a", 1)


def test_names_are_found_by_any_beginning(server: S3Server) -> None:
    store = open_store("s3://bucket/prod", "--to")
    names = [f"c1/log/{number:02}-x" for number in range(12)] + ["c1/marks/x", "c2/log/x"]
    server.objects = {f"prod/{each}": b"1" for each in names} | {"other/c3/x": b""}
    assert store.list_objects("c1/") == [StoredObject(each, 1) for each in names[:13]]
    assert store.list_objects("c1/log/07-") == [StoredObject("c1/log/07-x", 1)]
    assert len(store.list_objects()) == 14
    assert store.folders() == ["c1", "c2"]


def test_a_large_object_is_there_as_a_whole_or_not_at_all(server: S3Server) -> None:
    store = cloud.CloudStore("s3://bucket", single_part_bytes=10)
    content = [bytes([each]) * 3_000_000 for each in range(4)]
    assert store.put("a", content)
    assert not store.put("a", content)
    assert server.objects == {"a": b"".join(content)}

    def failing() -> Iterator[bytes]:
        yield from content
        raise FileNotFoundError("the checkpoint is gone")

    with pytest.raises(FileNotFoundError, match="the checkpoint is gone"):
        store.put("b", failing())
    assert list(server.objects) == ["a"]


@pytest.mark.slow
def test_an_archive_survives_a_bad_network(server: S3Server, tmp_path: Path) -> None:
    rng = random.Random(5)
    store = cloud.CloudStore("s3://bucket/prod")
    stored, history = StoredArchive(store, CLUSTER), History(tmp_path / "member")
    following = Archiver(history.paths, stored, MemberObservation, seconds_max=0.0, segments_kept=2)
    with closing(following):
        for second in range(1, 13):
            history.add_entries(2)
            server.faults = [rng.choice([None, *FAULTS]) for _ in range(3)]
            following.step(second, second * 1000)
    server.faults = []
    assert [each.archive.cluster_id for each in archives_in(store)] == [CLUSTER]
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision
    assert len(stored.contents().segments) < 12
    for revision in range(1, history.revision + 1, 8):
        server.faults = [rng.choice([None, *FAULTS]) for _ in range(3)]
        with closing(
            at(stored, tmp_path / str(revision), RestoreTarget(revision=revision))
        ) as replay:
            assert history_hash(replay.backend, 0) == history_hash(history.backend, revision)
    history.close()


class OneWritePerSecond(S3Server):
    """Limits the writes to each name, as Google Cloud Storage does."""

    def __init__(self):
        super().__init__()
        self.free_at = {}

    def answer(self, method, path, head, body):
        if method == "PUT":
            if time.monotonic() < self.free_at.get(path, 0):
                return Answer(429)
            self.free_at[path] = time.monotonic() + 1
        return super().answer(method, path, head, body)


class Busy(S3Server):
    """Refuses each request more often than obstore tries it. A multipart upload is refused only at its parts."""

    def __init__(self):
        super().__init__()
        self.attempts = Counter()

    def answer(self, method, path, head, body):
        self.attempts[method, path] += 1
        if self.attempts[method, path] <= 6 and (method == "PUT" or "large" not in path):
            return Answer(429 if method == "PUT" else 503)
        return super().answer(method, path, head, body)


class OlderCeph(S3Server):
    """Hides from credentials for one folder whether an object is missing."""

    def answer(self, method, path, head, body):
        answer = super().answer(method, path, head, body)
        return Answer(403) if answer.status == 404 else answer


@pytest.mark.usefixtures("server")
def test_the_write_check_passes_under_a_limit_of_one_write_per_second(monkeypatch):
    with s3_server(OneWritePerSecond) as limited:
        monkeypatch.setenv("AWS_ENDPOINT_URL", limited.url)
        cloud.CloudStore("s3://bucket", caller_retries=True).check("setup/write-check")
        assert list(limited.objects) == ["setup/write-check"]


@pytest.mark.usefixtures("server")
def test_every_kind_of_request_outlasts_a_busy_server(monkeypatch):
    with s3_server(Busy) as busy, ThreadPoolExecutor(7) as pool:
        monkeypatch.setenv("AWS_ENDPOINT_URL", busy.url)
        busy.objects = {"c/kept": b"12", "old": b""}
        store = cloud.CloudStore("s3://bucket", single_part_bytes=1)
        expected = {
            pool.submit(store.put, "small", [b"1"]): True,
            pool.submit(store.put, "large", [b"12"]): True,
            pool.submit(store.read, "c/kept", 2): b"12",
            pool.submit(store.size, "c/kept"): 2,
            pool.submit(store.list_objects, "c/"): [StoredObject("c/kept", 2)],
            pool.submit(store.folders): ["c"],
            pool.submit(store.delete, "old"): None,
        }
        assert [each.result() for each in expected] == list(expected.values())
        assert sorted(busy.objects) == ["c/kept", "large", "small"]


def test_a_caller_that_retries_is_told_of_a_busy_server_after_few_attempts(server):
    server.refusal = 503, "SlowDown"
    with pytest.raises(OSError, match="SlowDown") as caught:
        open_store("s3://bucket", "--to", caller_retries=True).put("a", [b"1"])
    assert len(server.seen) <= 12
    assert "retries" not in str(caught.value)


def test_a_failure_that_waiting_does_not_cure_gets_few_attempts(server):
    server.refusal = 507, "StorageFull"
    with pytest.raises(OSError, match="StorageFull"):
        cloud.CloudStore("s3://bucket").put("a", [b"1"])
    assert len(server.seen) <= 6


@pytest.mark.usefixtures("server")
def test_a_403_for_a_missing_object_names_the_permission(monkeypatch):
    with s3_server(OlderCeph) as ceph:
        monkeypatch.setenv("AWS_ENDPOINT_URL", ceph.url)
        with pytest.raises(PermissionError, match="s3:ListBucket"):
            cloud.CloudStore("s3://bucket/prod").size("missing")


def test_a_place_that_refuses_is_told_without_secrets(server: S3Server) -> None:
    store = cloud.CloudStore("s3://bucket", seconds_max=0.0)
    server.faults = ["refused"] * 9
    with pytest.raises(OSError, match="s3://bucket: ") as caught:
        store.put("a", [b"1"])
    assert SECRET not in str(caught.value)
    assert not any(SECRET in str(each) for each in server.seen)


def test_wrong_credentials_are_told_in_the_words_of_the_store(
    server: S3Server, tmp_path: Path
) -> None:
    config = config_from_table({"data-dir": str(tmp_path / "member")})
    history, store = History(tmp_path / "member"), cloud.CloudStore("s3://bucket")
    history.add_entries(3)
    server.faults = ["denied"]
    with closing(ArchiverLoop(lambda: open_archiver(config, store, 0.0))) as following:
        with capture_logs() as logs:
            following.run_once(is_last=False)
        (told,) = logs
        assert "SignatureDoesNotMatch" in told["error"]
        assert SECRET not in told["error"]
        # By now, an administrator has fixed the credentials.
        assert following.run_once(is_last=False) == POLL_SECONDS
    assert len([each for each in server.objects if each.endswith(".zlog")]) == 1
    history.close()


@pytest.mark.parametrize("url", ["s3://bucket", "gs://bucket/prod", "az://container/prod"])
def test_without_credentials_nobody_is_asked_for_some(url: str) -> None:
    with pytest.raises(InvalidArgument, match="requires credentials in environment variables: "):
        open_store(url, "--to")


@pytest.mark.parametrize("url", ["s3://", f"s3://me:{SECRET}@bucket", "s3://bucket?x=1"])
def test_other_urls_are_refused(server: S3Server, url: str) -> None:
    with pytest.raises(InvalidArgument, match="bucket and a folder") as caught:
        open_store(url, "--to")
    assert SECRET not in str(caught.value)
    assert not server.seen


@pytest.mark.usefixtures("server")
def test_a_read_beyond_the_end_gives_nothing_as_in_a_directory(tmp_path):
    for store in (open_store("s3://bucket", "--to"), open_store(str(tmp_path), "--to")):
        store.put("empty", [])
        store.put("short", [b"12"])
        assert (store.read("empty", 9), store.read("short", 9, 2)) == (b"", b"")


def test_an_empty_history_record_is_replaced(server, tmp_path):
    stored = StoredArchive(open_store("s3://bucket", "--to"), CLUSTER)
    server.objects[f"{CLUSTER:016x}/history.json"] = b""
    history = History(tmp_path / "member")
    history.name_history(0xB)
    history.add_entries(3)
    with closing(Archiver(history.paths, stored, history.seen, seconds_max=0.0)) as archiver:
        archiver.step(1.0, 1000)
    assert stored.records.history() is not None
    assert verify(stored, tmp_path, ignored)[0].revision == history.revision
    history.close()


class Conflicting(S3Server):
    """Answers the next writes with 409, as S3 does while another write of the name is under way."""

    conflicts = 1

    def answer(self, method, path, head, body):
        if method == "PUT" and self.conflicts:
            self.conflicts -= 1
            return Answer(409, b"<Error><Code>ConditionalRequestConflict</Code></Error>")
        return super().answer(method, path, head, body)


@pytest.mark.usefixtures("server")
def test_a_conflict_counts_as_written_only_if_the_object_exists(monkeypatch):
    with s3_server(Conflicting) as bucket:
        monkeypatch.setenv("AWS_ENDPOINT_URL", bucket.url)
        assert cloud.CloudStore("s3://bucket").put("a", [b"1"])
        bucket.conflicts, impatient = 9, cloud.CloudStore("s3://bucket", seconds_max=0)
        assert not impatient.put("a", [b"2"])
        with pytest.raises(OSError, match="409"):
            impatient.put("b", [b"2"])
        assert bucket.objects == {"a": b"1"}


def test_the_parts_of_a_huge_object_grow_so_that_ten_thousand_suffice(server):
    expected = 60 * 2**30
    store = cloud.CloudStore("s3://bucket", single_part_bytes=10)
    assert store.put("a", [bytes(2**20)] * 15, expected)
    sizes = [int(head["content-length"]) for method, _, head in server.seen if method == "PUT"]
    assert sorted(sizes)[1] * 10_000 > expected
    assert sum(sizes) == len(server.objects["a"]) == 15 * 2**20
