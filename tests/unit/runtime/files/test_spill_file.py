"""Tests that a file keeps its content wherever its bytes are."""

import threading
from contextlib import closing
from random import Random

import pytest

from tests.doubles.files import MemoryFileSystem
from zetcd.config.sections import MIB
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.spill_file import SpillFile


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_random_writes_and_spills_keep_the_content(seed):
    rng, disk, model = Random(seed), MemoryFileSystem(), bytearray()
    with closing(SpillFile(CheckpointFiles(disk, "/snap", 1), "file", MIB, lambda: False)) as file:
        file.memory_bytes_max = seed * MIB
        for step in range(30):
            offset = rng.choice([len(model), rng.randint(0, len(model))])
            content = rng.randbytes(rng.randint(1, MIB))
            file.pwrite(content, offset)
            model[offset : offset + len(content)] = content
            if step > 15 and file.memory_bytes and rng.random() < 0.2:
                file.spill()
            assert file.memory_bytes <= seed * MIB
            start = rng.randrange(len(model))
            assert file.pread(MIB, start) == model[start : start + MIB]
        assert file.pread(len(model), 0) == model
    assert disk.list_names("/snap") == []


def test_a_file_that_fits_in_memory_does_not_touch_the_disk():
    disk = MemoryFileSystem()
    disk.room_bytes = -1
    with closing(SpillFile(CheckpointFiles(disk, "/snap", 1), "file", MIB, lambda: False)) as file:
        file.memory_bytes_max = 5
        file.pwrite(b"hello", 0)
        assert file.pread(5, 0) == b"hello"
        with pytest.raises(OSError, match="No space"):
            file.pwrite(b"!", 5)
    assert not disk.calls


def test_the_file_uses_the_disk_if_no_thread_can_start():
    files = CheckpointFiles(MemoryFileSystem(), "/snap", 1)
    previous = threading.stack_size(1 << 60)
    try:
        file = SpillFile(files, "file", MIB, lambda: False)
    finally:
        threading.stack_size(previous)
    with closing(file):
        file.memory_bytes_max = MIB
        file.pwrite(b"hello", 0)
        assert (file.pread(5, 0), file.memory_bytes) == (b"hello", 0)
