"""Mutants for large range reads over the etcd API, and for backups copied over a data directory."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_LISTS: Final = NamedTests(("tests/unit/gateway/etcd/test_ranges.py",), "takes a list in parts")
_COPIES: Final = "no simulated disk is copied over another"

LISTS_AND_COPIES: Final = (
    Mutant(
        "header after the last keys",
        "a stream of a range ends with a part that has no keys",
        (
            Edit(
                "zetcd/gateway/reads/ranges.py",
                "sent = count if chunks.cursor.has_next else count - 1",
                "sent = count",
            ),
        ),
        _LISTS,
    ),
    Mutant(
        "list broken off",
        "a list that a compaction overtakes ends amid its message, so no client sees the error",
        (Edit("zetcd/gateway/etcd/ranges.py", "filler(self._left)", "filler(0)"),),
        _LISTS,
    ),
    Mutant(
        "copied store believed",
        "a copy of an open store is believed when it is copied back",
        (Edit("zetcd/runtime/lmdb/trust.py", ".stat().st_ctime_ns", ".stat().st_size"),),
        NamedTests(("tests/unit/runtime/lmdb/test_trust.py",), _COPIES),
    ),
    Mutant(
        "overwritten log votes",
        "a member that was rolled back to a copy keeps its vote",
        (Edit("zetcd/offline/overwritten.py", "is_outdated=True", "is_outdated=False"),),
        NamedTests(("tests/integration/test_runbooks.py",), _COPIES),
    ),
    Mutant(
        "checkpoint beyond the copy",
        "an only member that was rolled back to a copy starts from a later checkpoint",
        (Edit("zetcd/offline/overwritten.py", "_move_later_checkpoints(paths, log)", "pass"),),
        NamedTests(("tests/unit/offline/test_overwritten.py",), _COPIES),
    ),
)
