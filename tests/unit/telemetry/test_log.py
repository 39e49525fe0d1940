"""Tests for the structured log's keys, formats and levels, and that logging never stops a process."""

from __future__ import annotations

import json
import logging
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog

from zetcd.config import config_from_table
from zetcd.telemetry import log as telemetry


@pytest.fixture(autouse=True)
def restored() -> Iterator[None]:
    """Restore the process's logging configuration after each test."""
    handlers = list(logging.getLogger().handlers)
    yield
    structlog.reset_defaults()
    logging.getLogger().handlers[:] = handlers


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "log"


def lines_of(path: Path) -> list[dict[str, object]]:
    return [json.loads(line) for line in path.read_text().splitlines()]


def test_a_line_carries_node_actor_and_term(path: Path) -> None:
    config = config_from_table({"log-outputs": [str(path)]})
    telemetry.configure(config, actor="raft-0")
    telemetry.set_term(7)
    telemetry.get_logger().info("became leader", votes=2)
    (line,) = lines_of(path)
    assert line.pop("ts")
    assert line == {
        "level": "info",
        "event": "became leader",
        "node": "default",
        "actor": "raft-0",
        "term": 7,
        "votes": 2,
    }


@pytest.mark.parametrize("logger", ["native", "zap"])
def test_a_long_text_is_cut_off_but_a_traceback_is_not(path: Path, logger: str) -> None:
    telemetry.configure_process(outputs=(str(path),), logger=logger)
    telemetry.get_logger().warning("refused", reason="x" * 50_000, traceback="y" * 5_000)
    (line,) = lines_of(path)
    assert (line["reason"], line["traceback"]) == ("x" * 4_000 + "...", "y" * 5_000)


def test_the_term_is_left_out_until_it_is_known(path: Path) -> None:
    telemetry.configure_process(outputs=(str(path),))
    log = telemetry.get_logger()
    log.info("before")
    telemetry.set_term(3)
    log.info("after")
    assert [line.get("term") for line in lines_of(path)] == [None, 3]


def test_levels_below_the_configured_one_are_not_written(path: Path) -> None:
    telemetry.configure_process(level="warn", outputs=(str(path),))
    log = telemetry.get_logger()
    log.debug("a")
    log.info("b")
    log.warning("c")
    log.error("d")
    assert [line["event"] for line in lines_of(path)] == ["c", "d"]


def test_an_exception_is_one_line(path: Path) -> None:
    telemetry.configure_process(outputs=(str(path),))
    try:
        raise ValueError("broken")
    except ValueError:
        telemetry.get_logger().exception("crashed")
    (line,) = lines_of(path)
    assert "ValueError: broken" in str(line["exception"])


def test_values_that_json_lacks_are_shown_all_the_same(path: Path) -> None:
    telemetry.configure_process(outputs=(str(path),))
    telemetry.get_logger().info("odd", key=b"\xff", where=Path("x"))
    (line,) = lines_of(path)
    assert line["key"] == "b'\\xff'"


def test_the_console_format_is_for_people(path: Path) -> None:
    telemetry.configure_process(log_format="console", outputs=(str(path),), actor="wal-0")
    telemetry.get_logger().info("segment cut", segment=3)
    text = path.read_text()
    assert "segment cut" in text
    assert "actor=wal-0" in text
    assert "segment=3" in text
    assert "\x1b" not in text


def test_every_output_gets_every_line(tmp_path: Path) -> None:
    paths = [tmp_path / "one", tmp_path / "two"]
    telemetry.configure_process(outputs=tuple(map(str, paths)))
    telemetry.get_logger().info("x")
    assert lines_of(paths[0]) == lines_of(paths[1]) != []


def test_libraries_log_into_the_same_place(path: Path) -> None:
    telemetry.configure_process(outputs=(str(path),))
    telemetry.configure_process(outputs=(str(path),))
    logging.getLogger("some.library").warning("odd: %s", 5)
    (line,) = lines_of(path)
    assert (line["event"], line["library"], line["level"]) == ("odd: 5", "some.library", "warning")


def test_an_output_that_fails_loses_lines_and_nothing_else(path: Path) -> None:
    telemetry.configure_process(outputs=("/dev/full", str(path)))
    telemetry.get_logger().info("kept")
    assert [line["event"] for line in lines_of(path)] == ["kept"]


def test_a_log_file_that_was_moved_away_is_followed_by_a_new_one(path: Path) -> None:
    """Rename the log file, as logrotate does."""
    telemetry.configure_process(outputs=(str(path),))
    log = telemetry.get_logger()
    log.info("old")
    path.rename(path.with_name("log.1"))
    log.info("new")
    path.rename(path.with_name("log.2"))
    events = [lines_of(path.with_name(name))[0]["event"] for name in ("log.1", "log.2")]
    assert events == ["old", "new"]


def test_a_logger_of_an_earlier_set_up_never_writes_into_somebody_elses_file(path: Path) -> None:
    telemetry.configure_process(outputs=(str(path),))
    log = telemetry.get_logger()
    log.info("first")
    telemetry.close()
    with path.with_name("data").open("w+") as other:
        log.info("lost")
        assert other.read() == ""
    telemetry.configure_process(outputs=(str(path),))
    log.info("second")
    assert [line["event"] for line in lines_of(path)] == ["first", "second"]


@pytest.mark.parametrize("logger", ["native", "zap"])
@pytest.mark.parametrize("log_format", ["json", "console"])
def test_no_text_of_a_client_controls_a_terminal_or_begins_a_line(path, logger, log_format):
    hostile = "al\x1b[2J\x9b2J\x7f\u202e\nnext"
    telemetry.configure_process(outputs=(str(path),), logger=logger, log_format=log_format)
    telemetry.get_logger().info(hostile, by=hostile, names=[hostile])
    line = path.read_text().removesuffix("\n")
    assert line.replace("\t", "").isprintable()
    assert line.count("next") == 3
