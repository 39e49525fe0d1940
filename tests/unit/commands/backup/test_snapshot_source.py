"""Tests ``zetcd backup get`` and ``log`` on a snapshot file, and the options that ``revert`` refuses."""

from __future__ import annotations

import json
from contextlib import closing

import pytest

from tests.unit.backup.archives import flip
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.offline.stopped import snapshot_file


@pytest.fixture
def snapshot(tmp_path):
    """Save a snapshot at revision 6 that is compacted at revision 3."""
    path = tmp_path / "saved"
    with closing(History(tmp_path / "member")) as history, snapshot_file(path) as write:
        history.execute(PutRequest(b"a", b"1"), PutRequest(b"a", b"2"), CompactionRequest(3))
        history.execute(PutRequest(b"b", b"1"), DeleteRangeRequest(b"a"), PutRequest(b"b", b"2"))
        write(history.backend)
    return path


def test_get_reads_every_revision_that_the_file_has(snapshot):
    assert run("get", snapshot).stdout == "b\n2\n"
    assert run("get", snapshot, "--to-revision", "4").stdout == "a\n2\nb\n1\n"
    assert run("get", snapshot, "a", "--to-revision", "3").stdout == "a\n2\n"
    for revision in ("2", "7"):
        refused = run("get", snapshot, "--to-revision", revision)
        assert (refused.exit_code, "from 3 to 6" in refused.stderr) == (1, True)


def test_log_lists_the_changes_since_the_compaction(snapshot):
    whole = run("log", snapshot)
    assert [line.split()[1:] for line in whole.stdout.splitlines()] == [
        ["4", "put", '"b"'],
        ["5", "delete", '"a"'],
        ["6", "put", '"b"'],
    ]
    assert "before revision 4" in whole.stderr
    part = run("log", snapshot, "--from-revision", "5", "--to-revision", "5", "--json")
    assert (json.loads(part.stdout)["is_delete"], part.stderr) == (True, "")
    assert run("log", snapshot, "b").stdout.count("\n") == 2


@pytest.mark.parametrize("option", ["--to-time", "--from-time", "--to-mark", "--cluster"])
def test_an_option_that_needs_an_archive_is_refused(snapshot, option):
    refused = run("log", snapshot, option, "@1")
    assert (refused.exit_code, option in refused.stderr) == (2, True)


def test_a_damaged_or_missing_file_gives_no_keys(snapshot):
    flip(snapshot)
    damaged = run("get", snapshot)
    assert (damaged.exit_code, damaged.stdout) == (4, "")
    missing = run("get", snapshot.with_name("typo.db"))
    assert (missing.exit_code, "no such file" in missing.stderr) == (2, True)


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (("--exact",), "--all"),
        (("", "--prefix", "--exact"), "--all"),
        (("k", "--exact", "--leased-keys", "detach"), "--leased-keys"),
        (("k", "--target-cluster-id", "1"), "--exact"),
        (("k", "--exact", "--target-cluster-id", "prod"), "'prod'"),
    ],
)
def test_revert_refuses_before_it_connects(snapshot, words, named):
    refused = run("revert", snapshot, *words, "--endpoints", f"unix://{snapshot}.socket")
    assert (refused.exit_code, named in refused.stderr) == (2, True), refused.output
