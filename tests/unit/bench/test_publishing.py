"""Tests that benchmark results and their test conditions are inserted between markers in the docs."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from bench.report.manual import blocks_of
from bench.report.publishing import (
    NOT_MEASURED,
    documents,
    publish,
    replaced,
    save_blocks,
    write_summary,
)
from bench.results import Session
from bench.sweep.cases import Case
from bench.sweep.run import overloads
from tests.unit.bench.samples import curve, overview, session, sweep_point
from zetcd import __version__

ROOT = Path(__file__).parents[3]


def marked(name: str, text: str = "old") -> str:
    return f"<!-- bench: {name} -->\n\n{text}\n\n<!-- bench: end -->\n"


def cells(table: str) -> list[list[str]]:
    """Return the rows of a table, excluding the header and the first column."""
    return [line.strip("| ").split(" | ")[1:] for line in table.splitlines()[2:]]


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "docs/images").mkdir(parents=True)
    (tmp_path / "README.md").write_text(marked("overview"))
    (tmp_path / "docs/performance.md").write_text(marked("slow-disks") + marked("commands"))
    return tmp_path


def test_only_blocks_are_replaced_and_none_keeps_an_old_result() -> None:
    text = replaced(f"{marked('a')}prose\n{marked('b')}", {"a": r"\1"}, "a.md")
    assert text == marked("a", r"\1") + "prose\n" + marked("b", NOT_MEASURED)


def test_a_document_without_marks_is_refused() -> None:
    with pytest.raises(ValueError, match=r"README\.md has no"):
        replaced("text", {}, "README.md")


def test_the_documents_show_the_published_results() -> None:
    for file, text in documents(ROOT).items():
        assert file.read_text() == text, "python -m bench publish bench/results writes it again"


def test_a_case_has_a_row_if_both_systems_ran_it() -> None:
    made = session()
    made.sweep += [
        sweep_point(system, Case("all", "iops", limit, 4), fails=system == "zetcd")
        for system, limit in (("zetcd", 500), ("etcd", 500), ("old", 500), ("zetcd", 100))
    ]
    blocks = blocks_of(made)
    assert cells(blocks["slow-disks"])[2:] == [
        ["4", "2.00", "2.00", "-", "-", "failed", "2.00", "1", "0"]
    ]
    assert [row[-2:] for row in cells(blocks["cloud-disks"])] == [["0", "1"]]


def test_only_a_complete_overview_gives_the_rows_of_the_readme() -> None:
    made = overview()
    killed, stalled, slow, healthy = blocks_of(made)["overview"].splitlines()
    assert killed.endswith("killed leader | 3 members, 100 calls/s | 0 | 0 |")
    assert stalled.endswith("60 s stall of the leader's disk | 3 members, 100 calls/s | 1 | 0 |")
    assert slow.endswith("all disks, ms | 3 members, 100 calls/s | 2.00 | 2.00 |")
    assert healthy.startswith("| Median put with healthy disks, ms |")
    made.sweep.pop()
    assert blocks_of(made) == {}
    assert "overview" not in blocks_of(session())


def test_the_latencies_of_the_readme_need_a_third_of_the_cpu_idle() -> None:
    assert overloads(overview(idle_share=0.34).sweep) == []
    assert len(overloads(overview(idle_share=0.33).sweep)) == 4


def test_a_run_with_a_failure_is_not_published(root: Path) -> None:
    made = session()
    made.failures.append("zetcd: node0 exited")
    write_summary(made, blocks_of(made), root / "run/sweep")
    with pytest.raises(ValueError, match="no results in"):
        publish(root / "run", root)


def test_each_table_and_each_row_of_the_readme_names_its_release(root: Path) -> None:
    for part, release in (("slow-disks", "0.8.0"), ("b", "0.9.0")):
        blocks = {part: "| zetcd |\n| --: |\n| 1 |", f"overview/{part}": f"| {part} |"}
        write_summary(Session("", "", versions={"zetcd": release}), blocks, root / "run" / part)
    publish(root / "run", root)
    assert "| b | 0.9.0 |\n| slow-disks | 0.8.0 |" in (root / "README.md").read_text()
    assert "| zetcd 0.8.0 |" in (root / "docs/performance.md").read_text()


def test_the_picture_keeps_the_panel_that_a_run_did_not_measure(root: Path) -> None:
    for run, part in enumerate(("fsync", "overview", "fsync")):
        directory = root / str(run) / part
        write_summary(Session("", ""), {part: "table"}, directory)
        (directory / f"{part}.svg").write_text(f'<?xml?><svg viewBox="0 0 1 1">{run}</svg>')
        publish(directory.parent, root)
    picture = ET.parse(root / "docs/images/overview.svg").getroot()
    assert [panel.text for panel in picture] == ["2", "1"]


def test_rates_are_medians_without_ranges_or_ratios() -> None:
    loops = Session("", "", measurements=session().measurements)
    assert cells(blocks_of(loops)["protocols"]) == [["550", "1,250", "-"]]
    assert cells(blocks_of(Session("", "", curve=curve()))["throughput"]) == [
        ["puts", "500", "1,500"]
    ]


def test_parts_of_one_run_share_their_conditions_and_an_older_part_keeps_its_own(
    root: Path,
) -> None:
    for day, parts in (("2026-01-01", "ab"), ("2026-01-02", "bc")):
        for part in parts:
            write_summary(Session(day, part), {part: "table"}, root / day / part)
        publish(root / day, root)
    text = (root / "docs/performance.md").read_text()
    expected = ["2026-01-01", "`a`", "2026-01-02", "`b`", "`c`"]
    assert sorted(expected, key=text.index) == expected
    assert all(text.count(each) == 1 for each in expected)


def test_each_command_is_listed_once_under_its_own_use_of_tls(root: Path) -> None:
    for part, command, is_tls in (("a", "old", False), ("b", "new", True), ("c", "new", True)):
        write_summary(Session("", command, is_tls=is_tls), {part: "table"}, root / "run" / part)
    publish(root / "run", root)
    text = (root / "docs/performance.md").read_text()
    assert "without TLS:\n\n* `old`\n\n" in text
    assert "mutual TLS for clients and peers:\n\n* `new`\n\n" in text


def test_other_parts_add_to_the_overview_without_their_paths(root: Path, monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["bench", "--build", f"old={root}", "--program", str(root)])
    save_blocks(root / "run/a", "bench", {"overview/a": "second"}, is_tls=True)
    save_blocks(root / "run/sweep", "bench", {"overview": "saturated"}, is_tls=True)
    save_blocks(root / "run/b", "bench", {"overview": "first"}, is_tls=True)
    publish(root / "run", root)
    text = (root / "README.md").read_text()
    assert text.count("shared cores") == 1
    assert f"--- |\nfirst {__version__} |\nsecond {__version__} |\n" in text
    assert str(root) not in (root / "docs/performance.md").read_text()


def test_a_directory_without_results_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="no results in"):
        publish(tmp_path, tmp_path)


def test_documents_and_plot_are_written(root: Path) -> None:
    results, blocks = root / "results/sweep", blocks_of(session())
    write_summary(session(), blocks, results)
    for name in ("results.json", "report.html", "slow-disk.png", "sweep.csv"):
        (results / name).touch()
    (results / "slow-disk.svg").write_text("<svg/>")
    publish(root / "results", root)
    kept = {each.name for each in (root / "bench/results/sweep").iterdir()}
    assert kept == {"summary.json", "sweep.csv"}
    assert (root / "docs/images/slow-disk.svg").read_text() == "<svg/>"
    assert blocks["slow-disks"].partition("\n")[2] in (root / "docs/performance.md").read_text()
