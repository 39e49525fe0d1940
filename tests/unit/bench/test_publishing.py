"""Tests that benchmark results and their test conditions are inserted between markers in the docs."""

from __future__ import annotations

import json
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
from bench.sweep.run import overloads
from tests.unit.bench.samples import curve, published, session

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
    (tmp_path / "docs/performance.md").write_text(
        "".join(map(marked, ("slow-disks", "a", "b", "c", "commands")))
    )
    (tmp_path / "bench/results").mkdir(parents=True)
    (tmp_path / "bench/results/README.md").write_text(marked("d/one") + marked("commands"))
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


def test_the_documents_have_a_marker_for_each_block_of_the_sweep_and_no_empty_one() -> None:
    text = "".join(documents(ROOT).values())
    assert [name for name in blocks_of(published()) if f"<!-- bench: {name} -->" not in text] == []
    assert NOT_MEASURED not in text


def test_no_published_table_has_more_than_six_columns() -> None:
    pages = ("docs/performance.md", "bench/results/README.md")
    lines = [line for page in pages for line in (ROOT / page).read_text().splitlines()]
    assert [line for line in lines if line.count(" | ") >= 6] == []


def test_the_manual_counts_the_failed_calls_of_each_client() -> None:
    blocks = blocks_of(published())
    assert cells(blocks["outages"]) == [
        ["1 of 1 / 0 of 1", "0 of 2 / 0 of 2", "0 of 1 / 0 of 1", "1 of 4 / 0 of 4"],
        ["3 of 3 / 0 of 3", "0 of 6 / 0 of 6", "0 of 3 / 0 of 3", "3 of 12 / 0 of 12"],
    ]
    for name in ("slow-disks", "cloud-disks"):
        assert {row[3] for row in cells(blocks[name])} == {"0 of 4 / 0 of 4"}
    assert cells(blocks["pauses"]) == [["100"] * 2, ["200"] * 2, ["900"] * 2]


def test_each_count_in_the_readme_says_whose_calls_it_counts() -> None:
    assert blocks_of(published())["overview"].splitlines() == [
        "| Median write pause when the leader's process is killed, ms | 200 | 200 |",
        "| Failed calls in 3 kills of the leader, excluding clients that know only the leader | 0 of 9 | 0 of 9 |",
        "| All clients' failed calls in a 60 s stall of the leader's disk | 1 of 4 | 0 of 4 |",
        "| Median put with a delay of 100 ms on all disks, ms | 2.00 | 2.00 |",
    ]
    row = blocks_of(Session("", "", curve=curve()))["overview/busy"]
    assert row.endswith("at 500 puts per second, ms | 2.50 | 5.00 |")


def test_the_readme_is_short() -> None:
    text = (ROOT / "README.md").read_text()
    table = text.partition("<!-- bench: overview -->")[2].partition("<!--")[0].strip()
    assert [len(row) for row in cells(table)] == [2] * 7
    assert len(text.split()) <= 1000


def test_the_readme_stays_short_when_the_sweep_is_measured_again() -> None:
    saved = json.loads((ROOT / "bench/results/sweep/summary.json").read_text())
    text, rows = (ROOT / "README.md").read_text(), "\n".join(saved["blocks"]["overview"])
    assert rows in text
    assert len(text.replace(rows, blocks_of(published())["overview"]).split()) <= 1000


def test_only_a_complete_sweep_at_the_light_load_is_published() -> None:
    incomplete, heavy = published(), published()
    incomplete.sweep.pop()
    heavy.sweep_setup = heavy.sweep_setup._replace(is_light=False)
    assert blocks_of(incomplete) == blocks_of(heavy) == {}


def test_every_latency_but_the_saturated_one_needs_a_third_of_the_cpu_idle() -> None:
    assert overloads(published(idle_share=0.34).sweep) == []
    refused = overloads(published(idle_share=0.33).sweep)
    blocks = blocks_of(published())
    rows = cells(blocks["slow-disks"]) + cells(blocks["cloud-disks"])
    assert len(refused) == 2 * (len(rows) - 1)
    assert "saturated" not in "".join(refused)
    assert blocks["slow-disks"].count("with 5 times the load") == 1


def test_a_run_with_a_failure_is_not_published(root: Path) -> None:
    made = published()
    made.failures.append("zetcd: node0 exited")
    write_summary(made, blocks_of(made), root / "run/sweep")
    with pytest.raises(ValueError, match="no results in"):
        publish(root / "run", root)


def test_each_table_names_its_releases(root: Path) -> None:
    for part, release in (("slow-disks", "0.8.0"), ("b", "0.9.0")):
        blocks = {part: "| zetcd |\n| --: |\n| 1 |", f"overview/{part}": f"| {part} |"}
        write_summary(Session("", "", versions={"zetcd": release}), blocks, root / "run" / part)
    publish(root / "run", root)
    assert "| zetcd 0.8.0 or 0.9.0 |" in (root / "README.md").read_text()
    assert "| zetcd 0.8.0 |" in (root / "docs/performance.md").read_text()


def test_each_page_lists_its_own_commands_and_the_other_results_name_their_machine(
    root: Path,
) -> None:
    for part, block, processor in (("a", "a", "new"), ("d", "d/one", "old")):
        made = Session("", f"bench {part}", {"cores": "2", "processor": processor})
        write_summary(made, {block: "table"}, root / "run" / part)
    publish(root / "run", root)
    manual = (root / "docs/performance.md").read_text()
    others = (root / "bench/results/README.md").read_text()
    assert ("`bench a`" in manual, "`bench d`" in manual) == (True, False)
    assert ("`bench a`" in others, "`bench d`" in others) == (False, True)
    assert marked("a", "table") in manual
    assert marked("d/one", "table\n\n*Measured on 2 shared cores (old).*") in others


def test_every_published_table_is_on_exactly_one_page() -> None:
    text = "".join(documents(ROOT).values())
    files = (ROOT / "bench/results").glob("*/summary.json")
    names = [name for file in files for name in json.loads(file.read_text())["blocks"]]
    tables = [name for name in names if not name.startswith("overview/")]
    assert len(tables) > 10
    assert [name for name in tables if text.count(f"<!-- bench: {name} -->") != 1] == []


def test_the_picture_keeps_the_panel_that_a_run_did_not_measure(root: Path) -> None:
    panels = {"fsync": "fsync.svg", "sweep": "overview.svg"}
    for run, part in enumerate(("fsync", "sweep", "fsync")):
        directory = root / str(run) / part
        write_summary(Session("", ""), {part: "table"}, directory)
        (directory / panels[part]).write_text(f'<?xml?><svg viewBox="0 0 1 1">{run}</svg>')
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
    save_blocks(root / "run/a", "bench", {"overview/a": "second", "a": "table"}, is_tls=True)
    save_blocks(root / "run/b", "bench", {"overview": "first"}, is_tls=True)
    publish(root / "run", root)
    text = (root / "README.md").read_text()
    assert text.count("shared cores") == 1
    assert "--: |\nfirst\nsecond\n" in text
    manual = (root / "docs/performance.md").read_text()
    assert "--program PATH" in manual
    assert str(root) not in manual


def test_a_directory_without_results_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="no results in"):
        publish(tmp_path, tmp_path)


def test_documents_and_plot_are_written(root: Path) -> None:
    results, blocks = root / "results/curve", blocks_of(published())
    write_summary(session(), blocks, results)
    for name in ("results.json", "report.html", "curve.png", "curve.csv"):
        (results / name).touch()
    (results / "curve.svg").write_text("<svg/>")
    publish(root / "results", root)
    kept = {each.name for each in (root / "bench/results/curve").iterdir()}
    assert kept == {"summary.json", "curve.csv"}
    assert (root / "docs/images/curve.svg").read_text() == "<svg/>"
    assert blocks["slow-disks"].partition("\n")[2] in (root / "docs/performance.md").read_text()
