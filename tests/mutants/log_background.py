"""Mutants for the log's background work. Each one omits a wait or a sync."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_PATH: Final = "zetcd/runtime/files/log_background.py"
_AWAIT_NAME: Final = "self._name_sync.result()"
_EVERY_STEP: Final = NamedTests(
    (
        "tests/unit/runtime/files/test_log_background.py::test_acknowledged_entries_survive_a_power_loss_at_every_step",
    ),
    "the power must fail within a few disk calls, and lose one particular operation",
)


def _without(statement: str, following: str, name: str, story: str) -> Mutant:
    """Return a mutant that omits ``statement`` where the next line begins with ``following``."""
    edit = Edit(_PATH, f"{statement}\n{following}", f"pass\n{following}")
    return Mutant(f"background: {name}", story, (edit,), _EVERY_STEP)


LOG_BACKGROUND: Final = (
    _without(
        _AWAIT_NAME,
        "        files = self._files",
        "spare created early",
        "a spare segment takes the name next.tmp, under which recovery would find the active segment",
    ),
    _without(
        _AWAIT_NAME,
        "        self._files.discard(",
        "reserve placed early",
        "the reserve takes the name next.tmp, under which recovery would find the active segment",
    ),
    _without(
        _AWAIT_NAME,
        "        if self._spare is None:",
        "segment begun early",
        "the next segment takes the name next.tmp, under which recovery would find the active segment",
    ),
    _without(
        _AWAIT_NAME,
        "                with suppress(",
        "segment deleted early",
        "a segment is deleted while recovery needs its trailer to find the active segment",
    ),
    _without(
        "self._sync_directory()",
        "        except Exception",
        "deletion not synced",
        "deletions reach the disk out of order and leave a gap in the log",
    ),
    _without(
        "files.sync_directory(self._directory)",
        "                return filled",
        "spare's name not synced",
        "a trailer refers to a spare segment that a power loss removes",
    ),
    _without(
        "self._sync_directory()",
        "            return self._spare_bytes",
        "reserve's name not synced",
        "entries are written to a file that is called reserve.tmp after a power loss",
    ),
    _without(
        "self._sync_directory()",
        "\n    def _sync_directory",
        "segment's name not synced",
        "the active segment's name counts as durable without a sync",
    ),
)
