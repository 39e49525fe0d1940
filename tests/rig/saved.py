"""Keeps the results of finished cells, so that an interrupted comparison resumes."""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Sequence
from pathlib import Path

import msgspec

import zetcd
from bench.peers.build import ROOT
from tests.rig.judge import Run, is_incomplete
from tests.rig.systems import System


class Saved:
    """The results of exactly these builds, with exactly this rig."""

    def __init__(
        self,
        systems: Sequence[System],
        parent: Path = ROOT / "build/compare",
        *,
        repeats: bool = True,
    ) -> None:
        self._repeats = repeats
        digest = hashlib.sha256(repr([sys.version, *((x.name, x.etcd) for x in systems)]).encode())
        own = Path(zetcd.__file__).parents[1]
        builds = [
            Path(x.environment.get("PYTHONPATH", own), "zetcd") for x in systems if not x.etcd
        ]
        for folder in (Path(__file__).parent, *builds):
            for file in sorted(x for x in folder.rglob("*") if x.suffix in (".py", ".so", ".go")):
                digest.update(file.read_bytes())
        self.folder = parent / f"{digest.hexdigest()[:16]}{'' if repeats else '-once'}"

    def load(self, name: str) -> list[Run]:
        file = self.folder / f"{name}.json"
        return msgspec.json.decode(file.read_bytes(), type=list[Run]) if file.exists() else []

    def store(self, name: str, runs: list[Run]) -> None:
        """Save a cell. One that could not run is tried again, unless nothing repeats and the first system finished."""
        file = self.folder / f"{name}.json"
        file.unlink(missing_ok=True)
        if not is_incomplete(runs) or (not self._repeats and next(iter(runs[0].values())).strikes):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.with_suffix(".new").write_bytes(msgspec.json.encode(runs))
            file.with_suffix(".new").rename(file)
