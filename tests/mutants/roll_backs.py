"""Mutants that expose an earlier release to data that it would misinterpret."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_TESTS: Final = NamedTests(
    (
        "tests/compatibility/test_downgrade.py::test_releases_with_older_formats_refuse_the_data_and_are_no_target",
    ),
    "takes the programs of the releases",
)

ROLL_BACKS: Final = (
    Mutant(
        "log keeps its version after the upgrade",
        "an earlier release replays the log after a loss of power",
        (Edit("zetcd/actors/wal_actor.py", "self._storage.upgrade()", "pass"),),
        _TESTS,
    ),
    Mutant(
        "a member of an old release is accepted",
        "it gets log entries that it cannot execute",
        (
            Edit(
                "zetcd/actors/raft_actor.py",
                "frame.is_too_old",
                "False",
            ),
        ),
        NamedTests(
            ("tests/compatibility/test_full_stop.py",), "takes the programs of the releases"
        ),
    ),
)
