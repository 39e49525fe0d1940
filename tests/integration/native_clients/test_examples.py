"""Checks that the programs in ``examples/`` and in the protocol's page work with stock bindings."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.integration.cluster import wait_until
from zetcd.client import Client

ROOT = Path(__file__).parents[3]
#: Maps each example to its interpreter, the arguments that load its bindings, and the Debian packages that provide
#: them.
EXAMPLES = {
    "minimal.py": (sys.executable, ["-c", "import msgpack, zmq"], "python3-zmq python3-msgpack"),
    "minimal.rb": ("ruby", ["-rffi-rzmq", "-rmsgpack", "-e1"], "ruby-ffi-rzmq ruby-msgpack"),
    "minimal.php": (
        "php",
        ["-r", "new ZMQContext(); msgpack_pack(1);"],
        "php-cli php-zmq php-msgpack",
    ),
}
#: Enough changes to exhaust a watch stream's initial credit.
CHANGES = 1100
FIRST_CLIENT = (ROOT / "docs/reference/protocol.md").read_text().partition("\n## Connections\n")[0]


@pytest.fixture(params=EXAMPLES)
def example(request):
    interpreter, loading, packages = EXAMPLES[request.param]
    if (
        not shutil.which(interpreter)
        or subprocess.run([interpreter, *loading], capture_output=True, check=False).returncode
    ):
        pytest.skip(f"the bindings are missing (Debian: apt install {packages})")
    return [interpreter, ROOT / "examples" / request.param]


@pytest.mark.integration
@pytest.mark.timeout(600)
def test_an_example_puts_gets_and_watches_beyond_its_first_credit(example, cluster, tmp_path):
    output, endpoint = tmp_path / "output", cluster.endpoints[0]
    with Client(endpoint, timeout=60) as client, output.open("w") as file:
        client.delete(b"greeting")
        process = subprocess.Popen([*example, endpoint], stdout=file, stderr=subprocess.STDOUT)

        def has_printed(line):
            assert process.poll() is None, output.read_text()
            return line in output.read_text().splitlines()

        def is_watching():
            client.put(b"job/first", b"")
            return has_printed("PUT job/first")

        try:
            wait_until(is_watching, "the example watches")
            for number in range(CHANGES):
                client.put(b"job/%d" % number, b"\xff")
            client.delete(b"job/first")
            wait_until(lambda: has_printed("DELETE job/first"), "the example prints every event")
        finally:
            process.kill()
            process.wait()
        assert client.get(b"greeting").kvs[0].value == b"hello"
    lines = [line for line in output.read_text().splitlines() if "job/first" not in line]
    assert lines == ["hello", *(f"PUT job/{number}" for number in range(CHANGES))]


@pytest.mark.parametrize(
    "linter",
    ["rubocop --cache false minimal.rb", "phpcs -n --standard=PSR12 minimal.php"],
    ids=["ruby", "php"],
)
def test_an_example_passes_the_linter_of_its_language(linter):
    program, *arguments = linter.split()
    found = shutil.which(program) or pytest.skip(f"{program} is not installed")
    done = subprocess.run(
        [found, *arguments], cwd=ROOT / "examples", capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_part_for_a_first_client_is_short():
    assert len(FIRST_CLIENT.split()) <= 3500


@pytest.mark.integration
@pytest.mark.timeout(600)
def test_the_complete_example_prints_what_the_page_shows_and_resumes_its_watch(cluster, tmp_path):
    program, shown = re.search(r"(?s)```python\n(.*?)```.*?```\n(.*?)```", FIRST_CLIENT).groups()
    output, (node,) = tmp_path / "output", cluster.nodes
    with Client(node.endpoint, timeout=60) as client, output.open("w") as file:
        process = subprocess.Popen([sys.executable, "-c", program, node.endpoint], stdout=file)

        def wait_for(line):
            def has_printed():
                assert process.poll() is None, output.read_text()
                return line in output.read_text().splitlines()

            wait_until(has_printed, f"the example prints {line!r}")

        try:
            wait_for("DELETE job/owner")
            process.send_signal(signal.SIGSTOP)
            node.stop()
            node.start_serving()
            client.get(b"job/missed")  # A read can be retried on the new connection.
            client.put(b"job/missed", b"")
            process.send_signal(signal.SIGCONT)
            wait_for("PUT job/missed")
            for number in range(CHANGES):
                client.put(b"job/%d" % number, b"")
            wait_for(f"PUT job/{CHANGES - 1}")
        finally:
            process.kill()
            process.wait()
    later = ["PUT job/missed", *(f"PUT job/{number}" for number in range(CHANGES))]
    assert output.read_text().splitlines() == [*shown.splitlines(), *later]
