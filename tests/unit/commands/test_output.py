"""Tests that output arrives whole or with an error, whatever the stream is."""

import os
import subprocess
import sys

import pytest

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run

pytestmark = pytest.mark.slow
VALUE = "v" * 300_000
#: The fast path, and the regular client.
GETS = pytest.mark.parametrize("flag", ["--print-value-only", "--print-value-only --limit=1"])


@pytest.fixture(scope="module")
def started():
    """Return a function that starts a shell line in which ``$ctl`` is zetcdctl, connected to a scripted server."""
    with ScriptedServer() as server:
        assert run(["put", "big", VALUE, "--endpoints", server.endpoint]) == 0
        variables = {
            "ETCDCTL_ENDPOINTS": server.endpoint,
            **{x: f"{sys.executable} -B -m zetcd.commands.zetcd{x}.main" for x in ("ctl", "utl")},
        }
        yield lambda line, **streams: subprocess.Popen(
            ["sh", "-c", line], env=os.environ | variables, **streams
        )


@GETS
@pytest.mark.parametrize("unbuffered", ["1", ""])
def test_a_non_blocking_pipe_gets_everything(started, flag, unbuffered):
    source, sink = os.pipe()
    os.set_blocking(sink, False)
    with started(f"PYTHONUNBUFFERED={unbuffered} $ctl get big {flag}", stdout=sink) as process:
        os.close(sink)
        with os.fdopen(source) as pipe:
            assert (len(pipe.read()), process.wait()) == (len(VALUE) + 1, 0)


@GETS
def test_a_short_write_is_an_error(started, flag, tmp_path):
    line = f"ulimit -f 100; PYTHONUNBUFFERED=1 $ctl get big {flag} >{tmp_path}/out"
    assert started(line).wait() == Exit.IO


@pytest.mark.parametrize(
    "line", ["$ctl get big >&-", "$ctl put a b --debug <&- >&- 2>&-", "$utl version >&- 2>&-"]
)
def test_a_closed_descriptor_discards_the_output(started, line):
    assert started(line).wait() == 0


def test_a_closed_input_is_not_an_empty_one(started):
    assert started("$ctl put a <&-").wait() == Exit.ERROR
