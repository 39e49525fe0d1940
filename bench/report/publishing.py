"""Publishes a run by copying its small files into the repository and updating the documentation.

Each part of a run writes a summary that contains named Markdown blocks. In README.md, docs/performance.md and
bench/results/README.md, each block is inserted between the markers ``<!-- bench: NAME -->`` and
``<!-- bench: end -->``. The blocks ``overview`` and ``overview/PART`` are the rows of the README's table. The block
``commands`` lists the commands behind the tables of the document that contains it.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from bench.guard import ROOT
from bench.machine import machine_facts, name_of_machine, versions
from bench.report.panels import stacked
from bench.results import Session

#: The output directory, which is ignored by git. `publish` copies the files worth keeping to bench/results.
RESULTS_DIR = ROOT / "bench-results"
#: The environment variable that names the directory of a run, which can then span several days.
RUN_VARIABLE = "ZETCD_BENCH_RUN"
SUMMARY = "summary.json"
NOT_MEASURED = "The published run did not measure this."
_PUBLISHED = "bench/results"
#: The page for the tables that the manual omits. They come from several machines, so each has a caption.
_OTHER_RESULTS = f"{_PUBLISHED}/README.md"
_DOCUMENTS = ("README.md", "docs/performance.md", _OTHER_RESULTS)
#: The plots used in the documentation, keyed by the part of the benchmark that produces them.
_PLOTS = {"curve": ("curve.svg",)}
#: The panels of the README's picture, from the top, keyed by part. They are kept so that one can be measured again.
_PANELS = {"fsync": "fsync.svg", "sweep": "overview.svg"}
_PICTURE = "docs/images/overview.svg"
#: Matches the header of a table.
_HEADER = re.compile(r"^\|.*(?=\n\| --)", re.MULTILINE)
_BLOCK = re.compile(r"(<!-- bench: ([\w/-]+) -->).*?(<!-- bench: end -->)", re.DOTALL)


class Summary(msgspec.Struct, frozen=True):
    """The results from one part of a run that appear in the documentation."""

    #: A sentence that gives the date, the machine and the software versions.
    conditions: str
    command: str
    #: The lines of each Markdown block, keyed by marker name.
    blocks: dict[str, list[str]]
    #: Whether clients and peers used mutual TLS.
    is_tls: bool = False
    #: The machine, as the README names it.
    machine: str = ""

    @property
    def release(self) -> str:
        """The version of zetcd that was measured."""
        return self.conditions.partition("compared zetcd ")[2].partition(" ")[0]

    def block(self, name: str) -> str:
        """Return a block, with the release in the header of each table."""
        text, named = "\n".join(self.blocks[name]), f"zetcd {self.release}"
        return _HEADER.sub(lambda header: header[0].replace("zetcd", named), text)


def directory_of(part: str) -> Path:
    """Return the default directory for one part of a run."""
    if run := os.environ.get(RUN_VARIABLE):
        return Path(run) / part
    return RESULTS_DIR / f"{datetime.now(UTC):%Y-%m-%d}-{name_of_machine()}" / part


def write_summary(session: Session, blocks: Mapping[str, str], directory: Path) -> None:
    """Write the summary file for one part of a run."""
    lines = {name: text.splitlines() for name, text in blocks.items() if text}
    text = msgspec.json.encode(
        Summary(_conditions(session), session.command, lines, session.is_tls, _machine(session))
    )
    directory.mkdir(parents=True, exist_ok=True)
    (directory / SUMMARY).write_bytes(msgspec.json.format(text, indent=1) + b"\n")


def save_table(name: str, program: str, table: str, *, is_tls: bool = False) -> None:
    """Add a standalone benchmark's table to today's run so that it can be published."""
    save_blocks(directory_of(name), program, {name: table}, is_tls=is_tls)


def save_blocks(directory: Path, program: str, blocks: Mapping[str, str], *, is_tls: bool) -> None:
    """Write a standalone benchmark's summary. Its command is recorded without this machine's paths."""
    words = (re.sub(r"(^|=)/.*", r"\1PATH", each.replace(f"{ROOT}/", "")) for each in sys.argv[1:])
    command = shlex.join([*program.split(), *words])
    session = Session(datetime.now(UTC).isoformat(), command, machine_facts(ROOT), versions())
    session.is_tls = is_tls
    write_summary(session, blocks, directory)


def _machine(session: Session) -> str:
    processor = re.sub(r"\((R|TM)\)| Processor| @.*", "", session.machine.get("processor", "?"))
    return f"{session.machine.get('cores', '?')} shared cores ({processor})"


def _conditions(session: Session) -> str:
    machine, software = session.machine, session.versions
    release, *build = software.get("zetcd", "?").split()
    return (
        f"These commands ran on {session.started[:10]}, on {machine.get('cores', '?')} cores "
        f"({machine.get('processor', '?')}) with {machine.get('memory', '?')} of memory. "
        f"They compared zetcd {release} ({'compiled' if 'compiled' in build else 'uncompiled'}, "
        f"{software.get('Python', '?')}) with etcd {software.get('etcd', '?').removeprefix('v')}:"
    )


def _summaries(directory: Path) -> dict[str, Summary]:
    return {
        file.parent.name: msgspec.json.decode(file.read_bytes(), type=Summary)
        for file in sorted(directory.glob(f"*/{SUMMARY}"))
    }


def measured_parts(directory: Path) -> list[str]:
    """Return the parts of a run that have results to publish."""
    return [name for name, summary in _summaries(directory).items() if summary.blocks]


def publish(directory: Path, root: Path) -> list[Path]:
    """Publish the run in ``directory`` to the repository at ``root``, and return the paths written.

    Previously published parts that are missing from ``directory`` are kept, along with their original date and machine
    details.

    Raises:
        ValueError: there are no results, or a document has no markers for them.
    """
    names = measured_parts(directory)
    if not names:
        raise ValueError(
            f"no results in {directory}: expected {SUMMARY} in a directory such as curve/ or sweep/; "
            "`python -m bench report` writes it from results.json, if the run measured both systems without a failure"
        )
    written = []
    if directory.resolve() != (root / _PUBLISHED).resolve():
        for name in names:
            written.append(_keep(directory / name, root / _PUBLISHED / name))
            for plot in _PLOTS.get(name, ()):
                written += _keep_plot(directory / name / plot, root / "docs/images" / plot)
    for document, text in documents(root).items():
        document.write_text(text)
        written.append(document)
    return written


def _keep(run: Path, target: Path) -> Path:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    panels = run.glob(_PANELS[run.name]) if run.name in _PANELS else ()
    for file in (run / SUMMARY, *run.glob("*.csv"), *panels):
        shutil.copy(file, target)
    return target


def _keep_plot(plot: Path, target: Path) -> list[Path]:
    """Replace a published plot. The old plot is always removed, because it would not match the new tables."""
    target.unlink(missing_ok=True)
    target.parent.mkdir(exist_ok=True)
    return [Path(shutil.copy(plot, target))] if plot.exists() else []


def documents(root: Path) -> dict[Path, str]:
    """Return the text of each document with the published results inserted, and that of the README's picture."""
    summaries = _summaries(root / _PUBLISHED)
    parts = summaries.values()
    shared = {
        "overview": _overview(parts),
        "caption": _caption(summaries[each] for each in _PANELS if each in summaries),
    }
    texts = {}
    for name in _DOCUMENTS:
        text = (root / name).read_text()
        blocks = _blocks_for(text, parts, has_captions=name == _OTHER_RESULTS)
        texts[root / name] = replaced(text, blocks | shared, name)
    files = (root / _PUBLISHED / part / name for part, name in _PANELS.items())
    if panels := [file.read_text() for file in files if file.exists()]:
        texts[root / _PICTURE] = stacked(panels)
    return texts


def _blocks_for(text: str, parts: Iterable[Summary], *, has_captions: bool) -> dict[str, str]:
    """Return the blocks for which a document has markers, and the commands that measured them."""
    markers = {mark[2] for mark in _BLOCK.finditer(text)}
    shown = [part for part in parts if markers & part.blocks.keys()]
    blocks = {"commands": _commands(shown)}
    for part in shown:
        caption = f"\n\n*Measured on {part.machine}.*" if has_captions else ""
        blocks |= {name: part.block(name) + caption for name in part.blocks}
    return blocks


def _machines(parts: Iterable[Summary]) -> str:
    return " or ".join(sorted({part.machine for part in parts}))


def _caption(parts: Iterable[Summary]) -> str:
    return f"*Three members on {_machines(parts)}; [method and noise](docs/performance.md#method).*"


def _overview(parts: Iterable[Summary]) -> str:
    """Join the rows of several parts under one header, which names their machines and releases."""
    owners = {name: part for part in parts for name in part.blocks if name.startswith("overview")}
    shown = owners.values()
    rows = "\n".join(owners[name].block(name) for name in sorted(owners))
    releases = " or ".join(sorted({part.release for part in shown}))
    header = f"| On {_machines(shown)} | etcd | zetcd {releases} |\n| --- | --: | --: |\n"
    return header + rows if rows else NOT_MEASURED


def _commands(parts: Iterable[Summary]) -> str:
    """List the benchmark commands, grouped by the conditions under which they ran."""
    lists: dict[str, set[str]] = {}
    for part in parts:
        security = "using mutual TLS for clients and peers" if part.is_tls else "without TLS"
        conditions = f"{part.conditions.removesuffix(':')}, {security}:"
        lists.setdefault(conditions, set()).add(f"* `{part.command}`")
    return "\n\n".join("\n".join([text, "", *sorted(own)]) for text, own in lists.items())


def replaced(text: str, blocks: Mapping[str, str], name: str) -> str:
    """Return the document's text with each block inserted between its markers.

    Raises:
        ValueError: the document has no markers.
    """
    text, count = _BLOCK.subn(
        lambda mark: "\n\n".join([mark[1], blocks.get(mark[2], NOT_MEASURED), mark[3]]), text
    )
    if not count:
        raise ValueError(f"{name} has no <!-- bench: NAME --> … <!-- bench: end -->")
    return text
