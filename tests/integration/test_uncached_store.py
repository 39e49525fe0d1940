"""Checks that the apply actor's loop leaves the reads of a defragmentation to another thread."""

import os
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, client_of
from zetcd.runtime.lmdb.file_names import TABLES_NAME

pytestmark = pytest.mark.integration

_VALUE_BYTES = 100_000
#: What the file system may read in order to create the new file.
_METADATA_BYTES = 1 << 20


def read_bytes(path):
    fields = dict(line.split(": ") for line in Path(path, "io").read_text().splitlines())
    return int(fields["read_bytes"])


def test_the_apply_loop_does_not_read_the_store_that_it_defragments(tmp_path):
    with Cluster(tmp_path, 1, '[apply]\nstore-location = "disk"\n') as cluster:
        [node] = cluster.nodes
        values = {b"%03d" % number: os.urandom(_VALUE_BYTES) for number in range(200)}
        with client_of(cluster, 60) as client:
            for key, value in values.items():
                client.put(key, value)
            # Only pages that no process has mapped can be dropped, such as those of a new file.
            client.defragment()
        with Path(node.config.store_dir(), TABLES_NAME).open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        pid = node.actors()["apply-0"]
        paths = (f"/proc/{pid}/task/{pid}", f"/proc/{pid}")
        before = [read_bytes(each) for each in paths]
        with client_of(cluster, 60) as client:
            client.defragment()
            loop, process = (
                read_bytes(path) - old for path, old in zip(paths, before, strict=True)
            )
            assert loop <= process / 4 + _METADATA_BYTES
            assert {key: client.get(key).kvs[0].value for key in values} == values
