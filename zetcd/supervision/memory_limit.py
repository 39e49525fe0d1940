"""Warns if a member has enough memory to serve, but not to catch up with its peers."""

from __future__ import annotations

import structlog

from zetcd.config import Config
from zetcd.config.sections import MIB
from zetcd.runtime.memory_budget import catch_up_bytes
from zetcd.runtime.processes.memory import Memory


class MemoryLimitWarning:
    """Checks the memory limit once, as soon as the member has a peer."""

    def __init__(self, config: Config, memory: Memory) -> None:
        self._needed_mib = catch_up_bytes(config) // MIB
        self._memory = memory
        self._is_checked = False

    def record_members(self, count: int) -> None:
        if self._is_checked or count <= 1:
            return
        self._is_checked = True
        if (limit_mib := self._memory.limit_bytes() // MIB) < self._needed_mib:
            structlog.get_logger().warning(
                "the member has too little memory, and may be killed when it catches up with its peers",
                limit_mib=limit_mib,
                needed_mib=self._needed_mib,
                mend=f"give the member at least {self._needed_mib} MiB of memory",
            )
