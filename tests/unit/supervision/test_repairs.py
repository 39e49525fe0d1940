"""Which damaged files a member keeps."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from zetcd.config import Config
from zetcd.messages.damage import DamageFound, Part
from zetcd.supervision.repair_policy import Found, Seen
from zetcd.supervision.repairs import Repairs

WELL = Seen(applied=9, other_voters=0, serves_from=9, log_counts=True)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    """The only voter, with a store."""
    config = Config(name="a", data_dir=str(tmp_path), wal_dir=str(tmp_path / "wal"))
    Path(config.store_dir()).mkdir()
    for name in ("data.mdb", "lock.mdb"):
        Path(config.store_dir(), name).write_bytes(b"the only copy")
    return config


def test_the_only_voter_keeps_a_store_that_is_merely_suspected(config: Config) -> None:
    repairs = Repairs(config)
    repairs.report(Found(DamageFound(Part.STORE, "watch died of SIGSEGV"), is_certain=False))
    assert not repairs.advance(Seen(), frozenset(), 0.0)
    kept = Path(config.data_dir).glob("damaged/store-*/data.mdb")
    assert [each.read_bytes() for each in kept] == [b"the only copy"]


@pytest.mark.parametrize(
    "seen",
    [
        Seen(),
        WELL._replace(applied=8),
        WELL._replace(log_counts=False),
        WELL._replace(wants_snapshot=True),
    ],
)
def test_files_that_the_ledger_has_forgotten_stay_until_the_member_is_whole(
    config: Config, seen: Seen
) -> None:
    kept = Path(config.data_dir, "damaged", "store-20200101T000000.000000Z")
    kept.mkdir(parents=True)
    os.utime(kept, (0, 0))
    repairs = Repairs(config)
    assert not repairs.advance(seen, frozenset(), 0.0)
    assert kept.exists()
    assert not repairs.advance(WELL, frozenset(), 1.0)
    assert not kept.exists()
