"""Tests that machine code is in memory before it first runs."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import psutil, ssl, lmdb, zmq
from zetcd.runtime.processes.mapped_code import load_mapped_code

def missing_bytes():
    maps = psutil.Process().memory_maps(grouped=False)
    return sum(e.size - e.rss for e in maps if "x" in e.perms and e.path.startswith("/"))

print(missing_bytes())
load_mapped_code()
print(missing_bytes())
"""


def test_every_page_of_code_is_loaded():
    before, after = map(int, subprocess.check_output([sys.executable, "-c", PROGRAM]).split())
    assert before > after == 0
