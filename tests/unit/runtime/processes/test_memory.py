"""Tests for calculating free memory under cgroup v1 and v2 limits."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest

from zetcd.runtime.processes.memory import Memory

V2 = {
    "a/b/memory.max": "max",
    "a/memory.max": "1000",
    "a/memory.stat": "anon 100\nfile 700\nshmem 50",
}
V1 = {
    "memory/memory.limit_in_bytes": "1000",
    "memory/memory.stat": "rss 1\ntotal_cache 700\ntotal_rss 100\ntotal_shmem 50",
}


@pytest.mark.parametrize(
    ("own", "files", "free"),
    [
        ("0::/a/b", V2, 880),
        ("0::/a/b", V2 | {"a/b/memory.high": "500", "a/b/memory.stat": "anon 100\nshmem 0"}, 400),
        ("4:memory:/docker/hidden\n0::/", V1, 880),
        ("4:memory:/", V1 | {"memory/memory.limit_in_bytes": "9223372036854771712"}, None),
        ("0::/", {}, None),
    ],
)
def test_the_tightest_limit_counts_and_the_page_cache_is_free(
    tmp_path: Path, own, files, free
) -> None:
    machine = {"self/cgroup": own, "meminfo": "MemTotal:  8 kB\nMemAvailable:   2 kB"}
    for name, text in (files | machine).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    memory = Memory(tmp_path, tmp_path)
    assert memory.free_bytes(own_bytes=30) == (free or 2048 + 30)


@pytest.mark.parametrize(("size", "free"), [(5000, 2048 + 4000), (700, 2048)])
def test_the_cache_of_zfs_is_free_down_to_its_minimum(tmp_path: Path, size, free) -> None:
    rows = {"c": 6000, "c_min": 1000, "compressed_size": 9, "size": size, "l2_size": 7}
    arcstats = tmp_path / "spl/kstat/zfs/arcstats"
    arcstats.parent.mkdir(parents=True)
    arcstats.write_text("".join(f"{name:<32}4    {value}\n" for name, value in rows.items()))
    (tmp_path / "meminfo").write_text("MemAvailable:   2 kB\n")
    assert Memory(tmp_path, tmp_path).free_bytes(own_bytes=0) == free


def test_the_hosts_cache_of_zfs_is_not_free_in_a_container(tmp_path: Path) -> None:
    """As in an LXC container, meminfo comes from another file system than the rest of /proc."""
    arcstats = tmp_path / "spl/kstat/zfs/arcstats"
    arcstats.parent.mkdir(parents=True)
    arcstats.write_text("c_min 4 1000\nsize 4 5000\n")
    with tempfile.NamedTemporaryFile(dir="/dev/shm", buffering=0) as meminfo:
        meminfo.write(b"MemAvailable:   2 kB\n")
        (tmp_path / "meminfo").symlink_to(meminfo.name)
        assert Memory(tmp_path, tmp_path).free_bytes(own_bytes=0) == 2048
