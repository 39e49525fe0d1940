"""Checks that a bit flip in an on-disk store's index leads to a repair, and never to a wrong answer."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, client_of, wait_until
from zetcd.core.mvcc.revision import MAIN_MAX, SUB_MAX, pack_entry
from zetcd.errors import ZetcdError
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    TxnRequest,
)

pytestmark = pytest.mark.integration


def replace_in_store(node, right, wrong):
    with (node.data_dir / "db" / "data.mdb").open("r+b") as file:
        content, position = file.read(), -1
        while (position := content.find(right, position + 1)) >= 0:
            file.seek(position)
            file.write(wrong)


def test_a_put_keeps_the_true_create_revision(tmp_path: Path) -> None:
    with Cluster(tmp_path, 1, '[apply]\nstore-location = "disk"') as cluster:
        (node,) = cluster.nodes
        node.wait_settled()
        with client_of(cluster, 60) as client:
            created = client.put(b"lock", b"first").header.revision
            # Intact index entries pass the check, even if their records are large or were written in the same
            # transaction.
            client.call_many(
                [PutRequest(b"x", bytes(range(256)) * 12), DeleteRangeRequest(b"x", b"y")]
            )
        assert "damage found" not in node.log()
        # Restart the apply actor so that it no longer remembers the index entries that it wrote.
        node.wait_actor_back("apply-0", node.kill_actor("apply-0"))
        right, wrong = (
            pack_entry(MAIN_MAX - created, SUB_MAX, each, 1, 0) for each in (created, created ^ 256)
        )
        replace_in_store(node, right, wrong)

        def is_written() -> bool:
            with suppress(ZetcdError), client_of(cluster) as client:
                client.put(b"lock", b"second")
                assert client.get(b"lock").kvs[0].create_revision == created
                return True
            return False

        wait_until(is_written, "the key is written again")
        assert "damage found" in node.log()


@pytest.mark.parametrize("when", ["before a read", "before a transaction", "before a move"])
def test_a_key_that_the_index_hides_is_repaired_and_never_absent(tmp_path: Path, when: str) -> None:
    setting = '[apply]\nstore-location = "disk"'
    is_absent = Compare(CompareResult.EQUAL, CompareTarget.CREATE, b"lock", 0)
    with Cluster(tmp_path, 1, setting) as cluster:
        (node,) = cluster.nodes
        node.wait_settled()
        with client_of(cluster, 60) as client:
            created = client.put(b"lock", b"first").header.revision
            # The apply actor checks the latest revisions at startup, and remembers the latest keys.
            client.call_many([PutRequest(b"other/%d" % number) for number in range(2_100)])
        entry = pack_entry(MAIN_MAX - created, SUB_MAX, created, 1, 0)
        if when == "before a move":
            node.stop()
        replace_in_store(node, b"lock" + entry, b"locj" + entry)
        if when == "before a move":
            node.config_path.write_text(node.config_path.read_text().replace(setting, ""))
            node.start()

        def is_answered() -> bool:
            with suppress(ZetcdError), client_of(cluster) as client:
                if when == "before a transaction":
                    [taken] = client.call_many([TxnRequest((is_absent,), (PutRequest(b"lock"),))])
                    assert isinstance(taken, ZetcdError) or not taken.succeeded
                assert [kv.value for kv in client.get(b"lock").kvs] == [b"first"]
                return True
            return False

        wait_until(is_answered, "the key is read again")
        assert "damage found" in node.log()
