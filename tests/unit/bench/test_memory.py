"""Tests what the benchmarks count as a member's memory."""

import os
import subprocess

from bench.memory import memory_of
from zetcd.runtime.files.memory_file import create_memory_file


def test_a_file_in_memory_counts_although_it_has_no_name():
    with (
        os.fdopen(create_memory_file(bytes(2 << 20)), "wb") as file,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=file, stderr=file) as holder,
    ):
        assert memory_of(holder.pid).tmpfs_bytes == 2 << 20
