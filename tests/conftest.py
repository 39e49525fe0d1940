"""Shared pytest configuration: Hypothesis profiles, command-line options, test tiers and test order."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from xdist.remote import Producer  # type: ignore[import-untyped]
from xdist.scheduler import LoadScopeScheduling  # type: ignore[import-untyped]

from tests import crashes, skips, tiers
from tests.ci_list import IN_CI
from tests.durations import FileDurations
from zetcd.runtime.lmdb.memory_directory import remove_orphans

# The helper modules of these suites contain assertions, which should also show their values when they fail.
pytest.register_assert_rewrite("tests.charts", "tests.integration", "tests.unit")

# Disable deadlines, because they cause spurious failures on a busy machine.
_SHARED = {"deadline": None, "print_blob": True, "suppress_health_check": [HealthCheck.too_slow]}
settings.register_profile("dev", max_examples=50, **_SHARED)  # type: ignore[arg-type]
settings.register_profile("ci", max_examples=200, **_SHARED)  # type: ignore[arg-type]
settings.register_profile("nightly", max_examples=5_000, **_SHARED)  # type: ignore[arg-type]
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "dev"))


def pytest_configure(config: pytest.Config) -> None:
    """Apply the options and variables that change the whole run."""
    gc.set_threshold(_GC_ALLOCATIONS)
    if os.environ.get("ZETCD_DURATIONS"):
        config.pluginmanager.register(FileDurations())
    # Let the seed override the fixed examples that Hypothesis uses when ``CI`` is set.
    if config.getoption("hypothesis_seed") is not None:
        settings.register_profile("seeded", settings(), derandomize=False)
        settings.load_profile("seeded")


#: Maps each opt-in marker to the word that must appear in ``-m`` for its tests to run.
_ONLY_IF_ASKED = {
    "built": "clients",
    "charts": "charts",
    "compose": "compose",
    "cutovers": "cutovers",
    "frameworks": "frameworks",
    "kubernetes": "kubernetes",
    "sources": "sources",
    "systemd": "systemd",
    "vm": "vm",
}
#: The default timeout for tests that use real processes. It is only meant to catch hung tests.
_INTEGRATION_SECONDS = 300
#: The allocations between two garbage collections. With Python's default, collections take a tenth of the time.
_GC_ALLOCATIONS = 20_000


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add zetcd's custom command-line options."""
    group = parser.getgroup("zetcd")
    group.addoption("--rewrite", action="store_true", help="write the golden files again")
    group.addoption("--seed", type=int, default=None, help="seed of the simulation to replay")
    group.addoption("--turn", type=int, help="run only this share of the stories on Kubernetes")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare `make test` the import of files that have only slow tests."""
    if config.option.markexpr != "not slow":
        return None
    return tiers.has_only_slow_tests(os.path.relpath(collection_path, config.rootpath)) or None


def pytest_collection_finish() -> None:
    """Exempt the collected tests and their modules from garbage collection, since they live until the end."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark the tests with their tiers before ``-m`` is applied, and put the test suites in order.

    Tests that require a lengthy build, Helm or a Kubernetes cluster are deselected unless ``-m`` requests them.
    """
    for marker, word in _ONLY_IF_ASKED.items():
        if word not in config.option.markexpr:
            left_out = [item for item in items if item.get_closest_marker(marker)]
            config.hook.pytest_deselected(items=left_out)
            items[:] = [item for item in items if not item.get_closest_marker(marker)]
    if config.option.turn is not None:
        _take_turns(config, items)
    for item in items:
        if tiers.is_slow(item.nodeid):
            item.add_marker("slow")
        if tiers.needs_sources(item.nodeid) and not item.get_closest_marker("integration"):
            item.add_marker("interpreted")
        if item.get_closest_marker("slow") and not f"{item.nodeid}[".startswith(IN_CI):
            item.add_marker("overlapping")
        if item.get_closest_marker("integration") and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(_INTEGRATION_SECONDS))
    items.sort(key=lambda item: tiers.position_of(item.nodeid))


def _take_turns(config: pytest.Config, items: list[pytest.Item]) -> None:
    stories = [item.nodeid for item in items if item.get_closest_marker("kubernetes")]
    waiting = tiers.out_of_turn(stories, config.option.turn)
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid in waiting])
    items[:] = [item for item in items if item.nodeid not in waiting]
    config.get_terminal_writer().line("".join(f"\n{tiers.LEFT_OUT}{each}" for each in waiting))


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main():
    """Collect the crashes of all members that this process starts."""
    with crashes.collected():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Ensure that tests that CI is supposed to run are not skipped, and that no actor crashed."""
    return crashes.checked(skips.checked((yield)))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    """Ensure that test files that CI is supposed to run are not skipped."""
    return skips.checked((yield))


class SideBySide(LoadScopeScheduling):  # type: ignore[misc]
    """Assigns each test file, or each group defined in `tests.tiers`, to the next idle worker."""

    def _split_scope(self, nodeid: str) -> str:
        return tiers.group_of(nodeid)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> SideBySide:
    """Return the scheduler that assigns tests to workers."""
    return SideBySide(config, log)


@pytest.fixture(autouse=True, scope="module")
def _free_memory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Remove the in-memory stores of killed members, which persist because pytest keeps their data directories."""
    yield
    remove_orphans(abandoned=tmp_path_factory.getbasetemp())


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Return whether golden files should be regenerated."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> int | None:
    """Return the seed to replay, or None to run all of the suite's seeds."""
    chosen = request.config.getoption("--seed")
    return None if chosen is None else int(chosen)
