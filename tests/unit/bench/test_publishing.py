"""Tests that benchmark results and their test conditions are inserted between markers in the docs."""

from __future__ import annotations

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
from bench.sweep.cases import Case, cases_by_system
from tests.unit.bench.samples import curve, session, sweep_point

ROOT = Path(__file__).parents[3]


def marked(name: str, text: str = "old") -> str:
    return f"<!-- bench: {name} -->\n\n{text}\n\n<!-- bench: end -->\n"


def cells(table: str) -> list[list[str]]:
    """Return the rows of a table, excluding the header and the first column."""
    return [line.strip("| ").split(" | ")[1:] for line in table.splitlines()[2:]]


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "docs").mkdir()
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


def test_the_published_sweep_measures_each_row_of_the_readme_for_a_minute() -> None:
    made = session()
    made.sweep = [
        sweep_point(system, case, fails=system == "etcd" and case.is_outage)
        for system, cases in cases_by_system(["published"], ["zetcd", "etcd"], 6, 6).items()
        for case in cases
        if case.seconds == 60
    ]
    stalled, slow, healthy = blocks_of(made)["overview"].splitlines()
    assert stalled.endswith("leader's disk | 3 members, 500 calls/s | 1 | 0 |")
    assert slow.endswith("all disks, ms | 3 members, 500 calls/s | 2.00 | 2.00 |")
    assert healthy.startswith("| Median put with healthy disks, ms |")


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
    save_blocks(root / "run/b", "bench", {"overview": "first"}, is_tls=True)
    publish(root / "run", root)
    text = (root / "README.md").read_text()
    assert text.count("shared cores") == 1
    assert "--: |\nfirst\nsecond\n" in text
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
    assert blocks["overview"] in (root / "README.md").read_text()
    assert blocks["slow-disks"] in (root / "docs/performance.md").read_text()
