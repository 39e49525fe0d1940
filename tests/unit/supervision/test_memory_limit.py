"""Tests the warning about a memory limit that is too low for catching up."""

import pytest
from structlog.testing import capture_logs

from zetcd.config import Config
from zetcd.runtime.processes.memory import Memory
from zetcd.supervision.memory_limit import MemoryLimitWarning


@pytest.mark.parametrize(
    ("machine", "limit", "members", "expected"),
    [
        (4096, 256, 3, [(256, 512)]),
        (400, 4096, 2, [(400, 512)]),
        (4096, 512, 3, []),
        (4096, 256, 1, []),
    ],
)
def test_a_member_with_peers_warns_once_below_the_minimum(
    tmp_path, machine, limit, members, expected
):
    (tmp_path / "self").mkdir()
    (tmp_path / "self/cgroup").write_text("0::/\n")
    (tmp_path / "meminfo").write_text(f"MemTotal: {machine << 10} kB\n")
    (tmp_path / "memory.max").write_text(f"{limit << 20}\n")
    warning = MemoryLimitWarning(Config(), Memory(tmp_path, tmp_path))
    with capture_logs() as logs:
        for count in (0, 1, members, members):
            warning.record_members(count)
    assert [(each["limit_mib"], each["needed_mib"]) for each in logs] == expected
