"""Tests three members that archive through several retention periods, against a record kept by their client."""

from __future__ import annotations

import json
import math
import secrets
import time
from base64 import b64decode
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.integration.backups import Keys, archiving, backup, keys_of, restored
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of
from tests.unit.commands.backup.command_line import run
from tests.waiting import wait_until
from zetcd.client import Client

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

KEEP_SECONDS = 12
#: A restore warns if the archiver has not polled for 3 s, and the member's report can be 2 s older than the poll.
SILENTLY_MISSING_SECONDS = 5
SETTINGS = 'auto-compaction-retention = "5s"\nelection-timeout = 5000\n'


class Change(NamedTuple):
    """When a change was sent and acknowledged, and all keys after it."""

    sent: float
    acknowledged: float
    keys: Keys


def change(client: Client, record: list[Change]) -> None:
    """Put or delete a key. The result differs from every earlier state."""
    keys, sent = dict(record[-1].keys), time.time()
    key = b"key%d" % (len(record) % 50)
    if len(record) % 7 == 0 and keys.pop(key, None):
        client.delete(key)
    else:
        keys[key] = secrets.token_bytes(1024)
        client.put(key, keys[key])
    record.append(Change(sent, time.time(), keys))


def write_until_replaced(client: Client, record: list[Change], place: Path) -> None:
    """Keep writing until pruning has removed every segment that the archive has now."""

    def write() -> None:
        change(client, record)
        time.sleep(0.1)

    segments = wait_until(lambda: list(place.glob("*/log/*.age")), "a segment", pause=write)
    wait_until(lambda: not any(map(Path.exists, segments)), "pruning", 180, pause=write)


def check_second(place: Path, key: Path, second: int, record: list[Change]) -> Keys:
    """Check the keys that the archive has for a time against the record, and return them."""
    done = run("get", place, "--json", "--to-time", f"@{second}", "--identity", key)
    assert done.exit_code == 0, done.output
    lines = map(json.loads, done.stdout.splitlines())
    keys = {b64decode(each["key"]): b64decode(each["value"]) for each in lines}
    position = [each.keys for each in record].index(keys)
    assert record[position].sent <= second
    missing = [
        e for e in record[position + 1 :] if e.acknowledged < second - SILENTLY_MISSING_SECONDS
    ]
    assert not missing or "down or lagging" in done.stderr, done.stderr
    return keys


@pytest.mark.parametrize("is_mixed", [False, True], ids=["one version", "two versions"])
def test_every_retained_second_is_restored(tmp_path: Path, is_mixed: bool) -> None:
    if is_mixed and not released.is_in_history(RELEASES[PREVIOUS_RELEASE]):
        pytest.skip(f"{RELEASES[PREVIOUS_RELEASE]} is not in this clone's history")
    environments = [released.environment_of(PREVIOUS_RELEASE) if is_mixed else {}, {}, {}]
    place, key, record = tmp_path / "archive", tmp_path / "key", [Change(0, 0, {})]
    place.mkdir()
    options = ("--recipient", backup("key", key).strip(), "--keep", f"{KEEP_SECONDS}s")
    with Cluster(tmp_path / "nodes", extra=SETTINGS) as cluster, ExitStack() as stack:
        client = stack.enter_context(client_of(cluster, PATIENCE_SECONDS))
        for node, environment in zip(cluster.nodes, environments, strict=True):
            bases = ("--base-every", "4s")
            stack.enter_context(archiving(node, place, *options, *bases, environment=environment))
        for _ in range(3):
            write_until_replaced(client, record, place)
        stack.close()
        end = time.time()

    (listed,) = json.loads(run("list", place, "--json").stdout)
    (span,) = listed["restorable"]
    first = math.ceil(datetime.fromisoformat(span["first_time"]).timestamp())
    assert record[1].sent + 2 * KEEP_SECONDS < first <= end - KEEP_SECONDS + 1
    states = [check_second(place, key, each, record) for each in range(first, math.ceil(end) + 1)]
    assert states[-1] == record[-1].keys
    backup("verify", place, "--identity", key)
    target = ("--to-time", f"@{first}", "--identity", str(key))
    with restored(place, tmp_path / "restored", *target) as client:
        assert keys_of(client) == states[0]
