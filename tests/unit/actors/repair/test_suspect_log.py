"""Tests that a suspect log's segments are given up only after a majority has confirmed the new store."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from zetcd.actors.actor import WAL
from zetcd.actors.repair.suspect_log import SuspectLog
from zetcd.config import Config
from zetcd.core.repair.policy import DamageReport, Ledger, Repair
from zetcd.messages.damage import DamageFound, Part
from zetcd.messages.digest import DigestResult
from zetcd.messages.snapshot import LogSize
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.supervision.repair_files import RepairFiles


@pytest.mark.parametrize(
    ("divergences", "agrees", "index", "reported"),
    [(2, True, 7, ["b", "b"]), (1, True, 7, []), (2, False, 7, []), (2, True, 6, [])],
)
def test_the_segments_are_reported_until_they_are_gone(
    tmp_path: Path, divergences: int, agrees: bool, index: int, reported: list[str]
) -> None:
    config = Config(name="a", data_dir=str(tmp_path))
    found = DamageReport(DamageFound(Part.STORE, "it differs", suspect_from=7))
    ledger = Ledger([Repair(Part.STORE, 0, counts=True, found=found)] * divergences)
    RepairFiles(config, OSFileSystem()).write_ledger(msgspec.json.encode(ledger))
    sent: list[DamageFound] = []
    log = SuspectLog(config, OSFileSystem(), sent.append)
    agreeing = (1, config.member_id() if agrees else 2)
    for names in ("ab", "ab", "abc", "c", "c"):
        size = LogSize(9, 0, 0, segments=tuple((name, 0) for name in names))
        log.as_part().handlers[LogSize](WAL, size, 0.0)
        log.record_result(DigestResult(1, 2, index, agreeing, is_complete=True))
    assert [each.file for each in sent] == reported
