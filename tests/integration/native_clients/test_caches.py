"""Runs the prefix caches of Python, Go and TypeScript side by side through failures of real members.

Each language has a follower program that takes endpoints and a prefix. It prints a line of JSON with ``changes`` for
each update, and one with all ``values`` for each line of its input. Keys and values are hexadecimal.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import queue
import re
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from protocol.conformance.matrix import CLIENTS
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of, wait_until
from tests.integration.snapshot_files import make_member
from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from zetcd.client import Client, delete, put
from zetcd.client.cache import PAGE_KEYS
from zetcd.errors import ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

#: These keys are only ever written together, with one value. They are on the first and the last page.
PAIR = (b"c/!", b"c/~")
GO_PROGRAM = """package main
import ("context"; "fmt"; "zetcd")
func run(ctx context.Context, client *zetcd.Client) error {
%s
return nil
}
func main() {
client, _ := zetcd.New(zetcd.Config{Endpoints: []string{"%s"}})
panic(run(context.Background(), client))
}
"""
NODE_PROGRAM = 'import { Client } from "%s";\nconst client = new Client("%s");\n%s'


def build_go(source, program):
    subprocess.run(["go", "build", "-o", program, source], cwd=CLIENTS / "go", check=True)
    return [program]


@pytest.fixture(scope="module")
def programs(build, tmp_path_factory):
    build("go")
    build("typescript")
    return {
        "python": [sys.executable, Path(__file__).with_name("follower.py")],
        "go": build_go("./internal/follower", tmp_path_factory.mktemp("go") / "follower"),
        "typescript": ["node", CLIENTS / "typescript/dist/test/follower.js"],
    }


class Follower:
    """A running follower program, and the keys as its updates describe them."""

    def __init__(self, name, process):
        self.name, self.process = name, process
        self.told, self.is_told_current, self.mistakes = {}, None, []
        self._answers = queue.Queue()

    def read(self):
        for line in map(json.loads, self.process.stdout):
            if "values" in line:
                self._check_whole(line["values"])
                self._answers.put(line)
                continue
            self.mistakes += [
                f"{key} has not changed"
                for key, value in line["changes"].items()
                if self.told.get(key) == value
            ]
            told = self.told | line["changes"]
            self.told = {key: value for key, value in told.items() if value is not None}
            self._check_whole(self.told)
            self.is_told_current = line.get("current")

    def _check_whole(self, values):
        if len({values.get(key.hex()) for key in PAIR}) > 1:
            self.mistakes.append("a transaction is incomplete")

    def shows(self, values, is_current):
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()
        answer = self._answers.get(timeout=PATIENCE_SECONDS)
        assert not self.mistakes, self.name
        return (
            answer["values"] == self.told == values
            and answer["current"] == is_current
            and self.is_told_current in (None, is_current)
        )


@contextlib.contextmanager
def following(programs, endpoints):
    """Yield a follower in each language. Each must exit once its input ends."""
    with ThreadPoolExecutor(len(programs)) as pool, contextlib.ExitStack() as stack:
        followers = []
        for name, program in programs.items():
            command = [*program, ",".join(endpoints), "c/"]
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            stack.enter_context(process)
            followers.append(Follower(name, process))
            stack.callback(pool.submit(followers[-1].read).result)
            stack.callback(process.kill)
        yield followers
        for each in followers:
            each.process.stdin.close()
        assert [each.process.wait(PATIENCE_SECONDS) for each in followers] == [0] * len(followers)


@contextlib.contextmanager
def paused(followers):
    for each in followers:
        each.process.send_signal(signal.SIGSTOP)
    yield
    for each in followers:
        each.process.send_signal(signal.SIGCONT)


def stored(client):
    found = client.get_prefix("c/", timeout=PATIENCE_SECONDS)
    return {each.key.hex(): each.value.hex() for each in found.kvs}


def expect(followers, values, when, *, is_current=True):
    for each in followers:
        wait_until(lambda each=each: each.shows(values, is_current), f"{each.name} is right {when}")


def write(client, *operations):
    """Commit a transaction that may be repeated, and return its revision."""

    def attempt():
        with contextlib.suppress(ZetcdError):
            return client.txn().then(*operations).commit().header.revision

    return wait_until(attempt, "a write succeeds")


def change(client, number):
    """Change the pair, create a key and delete the previous one."""
    pair = (put(key, str(number)) for key in PAIR)
    return write(client, *pair, put(b"c/\xff%d" % number), delete(b"c/\xff%d" % (number - 1)))


@contextlib.contextmanager
def changing(client, numbers):
    done = threading.Event()

    def keep_changing():
        change(client, next(numbers))
        while not done.wait(0.01):
            change(client, next(numbers))

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(keep_changing)
        try:
            yield
        finally:
            done.set()
    writer.result()


def test_caches_follow_through_a_partition_a_freeze_and_kills(programs, tmp_path):
    proxies, numbers = Proxies(), itertools.count()
    with launched(tmp_path, [proxies]) as cluster, contextlib.ExitStack() as stack:
        first = cluster.nodes[0]
        client = stack.enter_context(Client(cluster.endpoints[1:], timeout=10))
        for start in range(0, PAGE_KEYS + 100, 100):
            write(client, *(put(f"c/{each}", b"\xff\0") for each in range(start, start + 100)))
        write(client, put("c"), put("c0"))
        with changing(client, numbers):
            bound = stack.enter_context(following(programs, [first.endpoint]))
            wait_until(lambda: all(each.told for each in bound), "the caches load")
        expect(bound, stored(client), "at the start")

        for name, hurt, heal in (
            ("partition", lambda: proxies.isolate(first.name), proxies.mend),
            ("freeze", first.freeze, first.thaw),
        ):
            before = stored(client)
            # These start at the first member too, but can leave it.
            roaming = stack.enter_context(following(programs, cluster.endpoints))
            expect(roaming, before, f"before a {name}")
            hurt()
            expect(bound, before, f"in a {name}", is_current=False)
            client.compact(change(client, next(numbers)), timeout=PATIENCE_SECONDS)
            expect(roaming, stored(client), f"beside a {name}")
            heal()
            expect(bound, stored(client), f"after a {name}")

        for node in cluster.nodes:
            with changing(client, numbers):
                node.kill()
                node.start_serving()
            expect(roaming + bound, stored(client), f"after the kill of {node.name}")


def test_caches_follow_through_a_compaction_and_restores(programs, tmp_path):
    with Cluster(tmp_path, size=1) as cluster, client_of(cluster, PATIENCE_SECONDS) as client:
        (node,) = cluster.nodes
        change(client, 0)
        with (tmp_path / "copy.db").open("wb") as file:
            client.save_snapshot(file.write)
        with following(programs, cluster.endpoints) as followers:
            expect(followers, stored(client), "at the start")
            with paused(followers):
                # These exceed a watch's credit, so that the compaction overtakes it.
                for each in range(12):
                    write(client, put("c/large", bytes([each]) * 2**20))
                write(client, delete("c/large"))
                client.compact(change(client, 1), physical=True)
            expect(followers, stored(client), "after a compaction")

            # The revision falls, is reached again by other writes, is passed by them, and jumps.
            reuse = ["--bump-revision=0"]
            for number, (flags, writes) in enumerate([(reuse, 1), (reuse, 1), (reuse, 5), ([], 0)]):
                before = stored(client)
                node.kill()
                expect(followers, before, "without a member", is_current=False)
                with paused(followers):
                    node.wipe()
                    make_member(node, "snapshot", "restore", tmp_path / "copy.db", *flags)
                    node.start_serving()
                    for each in range(writes):
                        write(client, put(f"c/restored{each}", str(number)))
                expect(followers, stored(client), f"after restore {number}")
            change(client, 1)
            expect(followers, stored(client), "at the end")


@pytest.mark.parametrize(
    ("language", "kind", "lines"),
    [
        ("go", "go", ["hello", "/shop/greeting hello false", "/shop/greeting  true"]),
        ("typescript", "ts", ["hello", "/shop/greeting hello", "/shop/greeting was deleted"]),
    ],
    ids=["go", "typescript"],
)
@pytest.mark.usefixtures("command")
def test_the_example_in_a_readme_reads_and_follows(language, kind, lines, cluster, tmp_path):
    section = (CLIENTS / language / "README.md").read_text().partition("## Cache a prefix")[2]
    example = re.findall(rf"^```{kind}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)[0]
    (endpoint,), output = cluster.endpoints, tmp_path / "output"
    if language == "go":
        (tmp_path / "main.go").write_text(GO_PROGRAM % (example, endpoint))
        program = build_go(tmp_path / "main.go", tmp_path / "example")
    else:
        package = (CLIENTS / "typescript/dist/src/index.js").as_uri()
        (tmp_path / "main.mjs").write_text(NODE_PROGRAM % (package, endpoint, example))
        program = ["node", tmp_path / "main.mjs"]
    with client_of(cluster, PATIENCE_SECONDS) as client, output.open("w") as file:
        client.put("/shop/greeting", "hello")
        with subprocess.Popen(program, stdout=file) as process:
            try:
                wait_until(lambda: output.read_text().splitlines() == lines[:2], "it loads")
                client.delete("/shop/greeting")
                wait_until(lambda: output.read_text().splitlines() == lines, "it follows")
            finally:
                process.kill()
