"""Tests that ``txn`` sees input that arrives late in its pipe."""

import os
import sys

import pytest

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.commands.zetcdctl import standard_input, txn
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run


def test_a_late_second_transaction_keeps_the_first_from_being_executed(monkeypatch, capsys):
    reader, writer = os.pipe()
    late, select = [b"\n", b"put b 2\n\n\n"], standard_input.select

    def write_during_the_wait(*arguments):
        os.write(writer, late.pop(0))
        return select(*arguments)

    monkeypatch.setattr(standard_input, "select", write_during_the_wait)
    monkeypatch.setattr(txn, "_END_SECONDS", 3600)
    with (
        os.fdopen(reader) as stdin,
        os.fdopen(writer, "wb", 0) as pipe,
        ScriptedServer(lambda *_: pytest.fail("a request was sent")) as server,
    ):
        monkeypatch.setattr(sys, "stdin", stdin)
        pipe.write(b"\nput a 1\n\n\n")
        assert run(["--endpoints", server.endpoint, "txn"]) == Exit.INVALID_INPUT
    assert "put b 2" in capsys.readouterr().err
