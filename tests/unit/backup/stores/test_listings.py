"""Tests that an error with status 200 does not pass for the end of a listing."""

from __future__ import annotations

import json
import os
import runpy
import subprocess
import sys
from itertools import combinations
from pathlib import Path

import pytest

from tests.s3_server import Answer, S3Server, s3_server
from tests.unit.backup.archives import archive
from tests.unit.backup.history import CLUSTER, History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.repository import StoredArchive

cloud = pytest.importorskip("zetcd.backup.stores.cloud", reason="zetcd[backup] is not installed")

URL = "s3://bucket/prod"
NAMES = [f"c1/log/{number:02}" for number in range(11)]
ERROR = Answer(200, b"<Error><Code>InternalError</Code></Error>")


class Hiding(S3Server):
    """Answers the listings that ``fails`` selects, by their number and path, with an error and status 200."""

    def __init__(self):
        super().__init__()
        self.count, self.fails = 0, lambda *_: False

    def answer(self, method, path, head, body):
        if "list-type" in path:
            self.count += 1
            if self.fails(self.count, path):
                return ERROR
        return super().answer(method, path, head, body)


@pytest.fixture
def bucket(request, monkeypatch):
    request.getfixturevalue("server")
    with s3_server(Hiding) as made:
        monkeypatch.setenv("AWS_ENDPOINT_URL", made.url)
        yield made


def listed(prefix, start=""):
    return [each.name for each in cloud.CloudStore(URL, seconds_max=0).list_objects(prefix, start)]


@pytest.mark.parametrize("size", [0, 1, 2, 5, 6, 11])
def test_any_two_errors_leave_a_listing_whole_or_fail_it(bucket, size):
    bucket.objects = {f"prod/{each}": b"1" for each in NAMES[:size]}
    store = cloud.CloudStore(URL, seconds_max=0)
    for numbers in combinations(range(6), 2):
        bucket.count, bucket.fails = 0, lambda number, _, numbers=numbers: number in numbers
        try:
            found = [each.name for each in store.list_objects("c1/")]
        except OSError as error:
            found = NAMES[:size] if "does not complete" in str(error) else None
        assert found == NAMES[:size], numbers


def test_a_listing_outlasts_an_error_in_its_confirmation(bucket):
    bucket.objects = {f"prod/{each}": b"1" for each in NAMES}
    bucket.fails = lambda number, _: number in (2, 3)
    assert [each.name for each in cloud.CloudStore(URL).list_objects("c1/")] == NAMES


def test_a_listing_is_whole_although_every_later_page_fails(bucket):
    bucket.objects = {f"prod/{each}": b"1" for each in NAMES}
    bucket.fails = lambda _, path: "continuation-token" in path
    assert listed("c1/") == NAMES
    assert listed("c1/log/", NAMES[2]) == NAMES[3:]
    assert listed("c1/log/0") == NAMES[:10]


def test_a_listing_that_cannot_be_confirmed_fails(bucket):
    bucket.objects = {f"prod/{each}": b"1" for each in NAMES}
    bucket.fails = lambda number, _: number > 1
    with pytest.raises(OSError, match="does not complete the listing of c1/"):
        listed("c1/")


def test_the_last_object_may_be_deleted_during_a_listing(bucket):
    bucket.objects = {f"prod/{each}": b"1" for each in NAMES[:3]}
    bucket.fails = lambda number, _: number == 2 and not bucket.objects.popitem()
    assert listed("c1/") == NAMES[:2]


def test_other_peoples_files_do_not_block_a_listing(bucket):
    bucket.objects = {f"prod/{each}": b"1" for each in ("c1/a", "x#1", "x#2", "x#3")}
    assert cloud.CloudStore(URL, seconds_max=0).folders() == ["c1"]


def test_folders_after_a_failed_page_are_found(bucket):
    bucket.objects = {f"prod/{each}/a": b"1" for each in ("c1", "c1-b", "c2")}
    store = cloud.CloudStore(URL)
    bucket.fails = lambda number, _: number <= 2
    assert store.folders() == ["c1", "c1-b", "c2"]

    first = b"<CommonPrefixes><Prefix>prod/c1-b/</Prefix></CommonPrefixes>"
    page = Answer(
        200, b"<Result><NextContinuationToken>x</NextContinuationToken>%s</Result>" % first
    )
    answer = bucket.answer
    bucket.fails = lambda _, path: "continuation-token" in path
    bucket.answer = lambda method, path, *rest: (
        page if "delimiter" in path and "token" not in path else answer(method, path, *rest)
    )
    assert store.folders() == ["c1", "c1-b", "c2"]


def test_a_restore_reaches_the_latest_state(bucket, tmp_path):
    history, stored = History(tmp_path / "member"), StoredArchive(cloud.CloudStore(URL), CLUSTER)
    for second in range(1, 7):
        history.add_entries(3)
        archive(history, stored, second)
    bucket.fails = lambda _, path: "continuation-token" in path
    done = run("restore", "--from", URL, "--data-dir", tmp_path / "new")
    assert f"Restored revision {history.revision} " in done.output
    history.close()


def test_the_write_check_tells_an_empty_bucket_from_failing_listings(bucket):
    bucket.ignores_conditions = True
    command = [sys.executable, "-m", "zetcd", "backup", "list", URL, "--json", "--write-check"]
    assert json.loads(subprocess.run(command, capture_output=True, check=True).stdout) == []
    bucket.fails = lambda *_: True
    done = run("list", URL, "--write-check")
    assert (done.exit_code != 0, "listing did not return" in done.output) == (True, True)


def operator_would_bootstrap(tmp_path):
    command = ["zetcd", "backup", "folders", URL, "--json", "--write-check", "--missing-ok"]
    command.append(f"--output={tmp_path / 'found'}")
    done = subprocess.run(command, check=False)
    return done.returncode == 0 and not json.loads((tmp_path / "found").read_text())["folders"]


def chart_would_bootstrap(_):
    script = runpy.run_path(str(Path(__file__).parents[4] / "charts/zetcd/files/volume.py"))
    plan = {"members": {"main-0": ""}, "archive": URL, "foundBeside": []}
    return not script["Volume"]("main-0", plan).earlier_clusters()


@pytest.mark.slow
@pytest.mark.parametrize("would_bootstrap", [operator_would_bootstrap, chart_would_bootstrap])
def test_no_cluster_is_bootstrapped_beside_an_archive_whose_listing_fails(
    bucket, would_bootstrap, tmp_path, monkeypatch
):
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    assert would_bootstrap(tmp_path)
    history = History(tmp_path / "member")
    history.add_entries(10)
    archive(history, StoredArchive(cloud.CloudStore(URL), CLUSTER))
    history.close()
    first_page = iter([True])
    for bucket.fails in (
        lambda _, path: "delimiter" in path and next(first_page, False),
        lambda *_: True,
    ):
        assert not would_bootstrap(tmp_path)
