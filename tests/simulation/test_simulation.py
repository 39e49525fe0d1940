"""Tests that simulated clusters uphold all invariants under faults and recover once the faults stop."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from tests.compatibility import released
from tests.compatibility.record import REVISION
from tests.simulation.cluster import run_seed
from tests.simulation.invariants.answers import MODELS
from tests.simulation.lost_leaders import FOLLOWERS, LOSSES, run_lost_leader
from tests.simulation.meetings import STORIES, run_meeting
from tests.simulation.quiet import quiet_log
from tests.simulation.stalls import run_stall
from tests.simulation.world import FIRST_BACKGROUND_SEED

pytestmark = pytest.mark.simulation

ROOT = Path(__file__).parents[2]
REGRESSIONS = Path(__file__).with_name("regressions.txt")
#: Seeds run in groups so that progress is visible. Each group is large enough to include every type of fault.
_GROUP = 40
_GROUPS = 2
#: Every type of call must succeed at least once within this number of seeds.
_SEEDS_MAX = 160
_FIRST = 1
#: The number of seeds to run for each scenario with two histories.
_MEETINGS = 5
#: The number of seeds to run with disks that stall indefinitely.
_STALLS = 16
#: A seed whose cluster has three founders.
_THREE_MEMBERS = 2
_KINDS = (
    "awaits checkpoint",
    "change",
    "checkpoint",
    "chunk",
    "copy",
    "crash",
    "cut",
    "damaged log",
    "damaged store",
    "died",
    "fetched",
    "joined",
    "late",
    "lost",
    "lost data",
    "lost disk",
    "marked",
    "mounted again",
    "node crash",
    "old copy",
    "outlived",
    "pause",
    "power loss",
    "restore",
    "slow disk",
    "snare",
    "stopped",
    "unknown",
    "rebuild",
)
#: The seeds for rolling upgrades, and the minimum number to run. Further seeds are run until all required events have
#: occurred.
_UPGRADES = range(53, 113)
_UPGRADES_MIN = 8
_UPGRADE_KINDS = (
    "released leads",
    "today's leads",
    "released sends",
    "today's sends",
    "upgraded",
    "rolled back",
    "undone",
)


def regressions() -> list[tuple[int, str]]:
    """Return the regression seeds, each paired with the next word on its line, which may be a run type."""
    lines = [line.split() for line in REGRESSIONS.read_text().splitlines()]
    return [(int(words[0]), words[1]) for words in lines if words and words[0] != "#"]


@cache
def run(seed: int, kind: str = "") -> dict[str, int]:
    """Run one seed. On failure, add the command for reproducing it to the exception."""
    is_mild, is_upgraded = kind == "mild", kind == "upgrade"
    try:
        with quiet_log():
            result = run_seed(seed, is_mild=is_mild, is_upgraded=is_upgraded)
    except BaseException as error:
        hint = f" {kind.upper()}=1" if is_mild or is_upgraded else ""
        error.add_note(f"replay: make sim SEED={seed}{hint}")
        raise
    return {**result.counts, **result.operations}


@pytest.mark.parametrize("number", range(901, 905))
def test_a_few_seeds_pass(number: int) -> None:
    assert run(number)["ok"]


@pytest.mark.timeout(600)
@pytest.mark.parametrize("group", range(_GROUPS))
def test_promises_hold(group: int, seed: int | None) -> None:
    """Check that no invariant is violated, and that the seeds exercised every type of fault."""
    if seed is not None:
        if group == 0:
            run(seed)
        return
    totals: dict[str, int] = {}
    for number in range(_FIRST + group * _GROUP, _FIRST + (group + 1) * _GROUP):
        for kind, count in run(number).items():
            totals[kind] = totals.get(kind, 0) + count
    assert totals["ok"] > 50 * _GROUP
    for kind in _KINDS:
        assert totals.get(kind), f"no {kind} in any of these seeds"


@pytest.mark.timeout(600)
def test_each_call_that_has_a_model_is_drawn_and_answered() -> None:
    """The first seeds are shared with the grouped tests above, so their results are already cached."""
    missing = {getattr(kind, "__name__", kind) for kind in MODELS}
    missing |= {
        "WatchCreateRequest",
        "compacted",
        "fenced, executed, known",
        "fenced, skipped, known",
    }
    for number in range(_FIRST, _FIRST + _SEEDS_MAX):
        missing -= {kind.removeprefix("native ").removeprefix("gRPC ") for kind in run(number)}
        if not missing:
            break
    assert not missing


@pytest.mark.timeout(600)
def test_promises_hold_while_the_released_version_is_upgraded(seed: int | None) -> None:
    """The runs must include members of each version leading the other version, and snapshot transfers."""
    if not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    if seed is not None:
        run(seed, "upgrade")
        return
    missing = set(_UPGRADE_KINDS)
    for done, number in enumerate(_UPGRADES, 1):
        missing -= {kind for kind, count in run(number, "upgrade").items() if count}
        if done >= _UPGRADES_MIN and not missing:
            break
    assert not missing, "none of these seeds has that"


@pytest.mark.timeout(600)
@pytest.mark.parametrize("story", range(len(STORIES)), ids=[each.__name__ for each in STORIES])
def test_histories_that_meet_stay_apart(story: int) -> None:
    """The first seeds of each scenario fail if the rule under test is removed.

    See `tests.mutants.histories`.
    """
    for number in range(_FIRST, _FIRST + _MEETINGS):
        try:
            with quiet_log():
                result = run_meeting(number, story=story)
        except BaseException as error:
            error.add_note(f"replay: make sim SEED={number} MEETING=1 STORY={story}")
            raise
        assert result.counts.keys() & {"lost disk", "old copy"}


@pytest.mark.timeout(600)
def test_a_sound_majority_writes_during_a_stall_and_otherwise_the_leader_stays() -> None:
    seen: set[str] = set()
    for number in range(_FIRST, _FIRST + _STALLS):
        try:
            with quiet_log():
                seen.update(run_stall(number).counts)
        except BaseException as error:
            error.add_note(f"replay: make sim SEED={number} STALL=1")
            raise
    assert {"majority writes", "leader stays"} <= seen


@pytest.mark.timeout(600)
def test_a_lost_leader_costs_no_write_and_no_lease() -> None:
    seen: set[str] = set()
    for number in range(_FIRST, _FIRST + len(LOSSES) * len(FOLLOWERS)):
        try:
            with quiet_log():
                seen.update(run_lost_leader(number).counts)
        except BaseException as error:
            error.add_note(f"replay: make sim SEED={number} ELECTION=1")
            raise
    assert {*LOSSES, *FOLLOWERS, "fetched", "crash"} <= seen


@pytest.mark.timeout(600)
def test_promises_hold_with_priorities() -> None:
    """Run seeds until one of them requires a leadership transfer to reach the preferred leader."""
    assert any(run(number).get("preferred leads") for number in range(1010, 1110, 10))


@pytest.mark.timeout(600)
def test_promises_hold_with_background_work() -> None:
    numbers = range(FIRST_BACKGROUND_SEED, FIRST_BACKGROUND_SEED + _GROUP)
    seen = {kind for number in numbers for kind in run(number)}
    assert {"spare", "reserve", "died", "power loss"} <= seen


@pytest.mark.parametrize(("number", "kind"), regressions())
def test_seeds_that_once_failed_pass(number: int, kind: str) -> None:
    if kind == "upgrade" and not released.is_in_history():
        pytest.skip(f"{REVISION} is not in this clone's history")
    run(number, kind)


def digest_in_new_process(seed: int, hash_seed: str) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "tests.simulation", "--seed", str(seed), "--digest"],
        cwd=ROOT,
        env={**os.environ, "PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout.split()[1]


@pytest.mark.timeout(600)
def test_the_same_seed_gives_the_same_run_whatever_the_hash_seed() -> None:
    """These seeds run the log's background tasks, whose order must be reproducible too."""
    number = FIRST_BACKGROUND_SEED + 1
    with quiet_log():
        here = run_seed(number).digest
        assert run_seed(number).digest == here
        assert run_seed(number + 1).digest != here
    assert digest_in_new_process(number, "1") == digest_in_new_process(number, "2") == here


@pytest.mark.timeout(600)
def test_promises_hold_while_connections_close() -> None:
    assert sum(run(number).get("reset", 0) for number in range(2001, 2007))
