"""Mutants that expose an earlier release to data that it would misinterpret."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_TESTS: Final = NamedTests(
    ("tests/compatibility/test_downgrade.py::test_no_release_executes_a_fenced_write",),
    "takes the programs of the releases",
)

ROLL_BACKS: Final = (
    Mutant(
        "log keeps its version after the upgrade",
        "an earlier release replays the log after a loss of power",
        (Edit("zetcd/actors/downgrade.py", "self._storage.upgrade()", "pass"),),
        _TESTS,
    ),
    Mutant(
        "member of 0.2.0 may join",
        "a new member of 0.2.0 gets the log, and executes what was fenced",
        (Edit("zetcd/actors/raft/versions.py", "if not self.cluster.log_version:", "if True:"),),
        _TESTS,
    ),
    Mutant(
        "downgrade lowers the schema version too far",
        "0.2.0 opens a store, a checkpoint or a base backup that was prepared for 0.3.0",
        (Edit("zetcd/core/apply/tables.py", "{3: 5, 4: 6}", "{3: 1, 4: 6}"),),
        _TESTS,
    ),
)
