"""Tests for how make-mirror batches its writes and validates its arguments."""

from __future__ import annotations

import pytest

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.client.requests import delete, put
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run
from zetcd.commands.zetcdctl.mirror import batches


def test_changes_are_written_in_transactions_that_a_member_takes() -> None:
    changes = [put(b"a", b"1"), delete(b"b"), put(b"c", b"x" * 90), put(b"d", b"2"), put(b"e")]
    assert list(batches(changes, 2)) == [changes[:2], changes[2:4], changes[4:]]
    assert list(batches(changes, 128)) == [changes]
    # A change that exceeds the size limit gets its own batch.
    assert list(batches(changes, 128, 50)) == [changes[:2], changes[2:3], changes[3:]]
    assert list(batches([], 2)) == []


@pytest.mark.parametrize("arguments", [[], ["h:1", "h:2"], ["h:1", "--max-txn-ops=0"]])
def test_a_command_line_that_cannot_work(
    arguments: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(["make-mirror", *arguments]) == Exit.BAD_ARGUMENTS
    assert capsys.readouterr().err.startswith("Error: ")


def test_the_destination_is_used_under_the_name_etcdctl(monkeypatch, capsys):
    monkeypatch.setattr("sys.argv", ["etcdctl"])
    monkeypatch.setattr("zetcd.commands.zetcdctl.cli.ETCD_ENDPOINT", "invalid default")
    with ScriptedServer() as source:
        assert run(["--endpoints", source.endpoint, "make-mirror", "invalid target"]) == Exit.ERROR
    assert "invalid target" in capsys.readouterr().err
