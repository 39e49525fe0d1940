"""Tests that the names mentioned in the documentation exist in the code."""

from __future__ import annotations

import ast
import pkgutil
import re
from pathlib import Path

import pytest

from zetcd.commands.manual import sections
from zetcd.gateway.etcd.methods import etcd_methods

DOCS = Path(__file__).parents[2] / "docs"
LINK = re.compile(r"\]\(([^)#\s]+)[^)]*\)")
#: Matches a link to a heading, capturing the optional page and the anchor.
LINK_TO_HEADING = re.compile(r"\]\(([^):#\s]*)#([^)\s]+)\)")
HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
ROOT = DOCS.parent
#: Matches a path relative to the repository root, which may contain wildcards.
ROOTED = re.compile(r"(?<![\w./-])(?:bench|deploy|docs|examples|tests|tools|zetcd)/[\w./*-]*[\w*]")
#: Matches the path of a Python file, relative to any directory.
MODULE_FILE = re.compile(r"(?<![\w./*-])[\w/]*\w\.py\b")
#: Matches the dotted import path of a module or one of its attributes. ``zetcd.wal`` is a file's name.
DOTTED = re.compile(r"(?<![\w./-])zetcd(?!\.wal\b)(?:\.[A-Za-z_]\w*)+(?![\w/-])")
#: Matches the path of a page, and a section's title that is quoted before or after it.
CITATION = re.compile(
    r"""(?:"(?P<before>[A-Z][^"]{2,60})" (?:in|of) `*)?(?<![\w/])(?P<page>docs/[\w/-]+\.md)"""
    r"""(?:`*, "(?P<after>[A-Z][^"]{2,60})")?"""
)
#: Matches a line break, along with the indentation and the comment sign that follow it.
LINE_BREAK = re.compile(r"\s*\n\s*(?:#:?|//[/!]?|\*)?\s*")
#: The README files of the test suites.
SUITES = sorted([*ROOT.glob("tests/*/README.md"), *ROOT.glob("tests/simulation/*/README.md")])
PAGES = {
    str(file.relative_to(ROOT)): file.read_text() for file in sorted(DOCS.rglob("*.md")) + SUITES
}
MARKDOWN = [*SUITES, ROOT / "bench/results/README.md"]
MARKDOWN += sorted(
    file
    for pattern in ("*.md", "docs/**/*.md", "protocol/**/*.md", "clients/*.md", "clients/*/*.md")
    for file in ROOT.glob(pattern)
)
ESSAYS = {
    str(file.relative_to(ROOT)): ast.get_docstring(ast.parse(file.read_text())) or ""
    for file in sorted((ROOT / "zetcd").rglob("__init__.py"))
}


@pytest.mark.parametrize("file", MARKDOWN, ids=lambda file: str(file.relative_to(ROOT)))
def test_links_lead_somewhere(file: Path) -> None:
    local = [link for link in LINK.findall(file.read_text()) if "://" not in link]
    assert [link for link in local if not (file.parent / link).exists()] == []


@pytest.mark.slow
def test_links_to_headings_lead_to_one() -> None:
    links, missing = 0, []
    for file in MARKDOWN:
        for page, anchor in LINK_TO_HEADING.findall(file.read_text()):
            links += 1
            if anchor not in anchors_of((file.parent / page) if page else file):
                missing.append(f"{file.name}: {page}#{anchor}")
    assert links > 50
    assert missing == []


@pytest.mark.slow
def test_pages_and_sections_that_comments_cite_exist() -> None:
    """References of the form ``zetcd manual PAGE`` are checked in commands/test_manual.py."""
    patterns = ("zetcd/**/*.py", "zetcd/**/*.js", "zetcd/**/*.c", "charts/**/*.*", "deploy/**/*.*")
    files = [file for pattern in patterns for file in ROOT.glob(pattern) if file.suffix != ".pyc"]
    titles, missing = 0, []
    for file in files:
        for found in CITATION.finditer(LINE_BREAK.sub(" ", file.read_text())):
            page, title = found["page"], found["before"] or found["after"]
            titles += title is not None
            if page not in PAGES or title not in (None, *sections(PAGES[page])):
                missing.append(f"{file.relative_to(ROOT)}: {found[0]}")
    assert titles >= 5
    assert missing == []


def test_the_index_of_the_manual_lists_every_page() -> None:
    listed = {DOCS / link for link in LINK.findall(PAGES["docs/README.md"])}
    assert sorted(set(DOCS.rglob("*.md")) - listed) == [DOCS / "README.md"]


def test_the_overview_of_the_tests_leads_to_the_page_of_each_suite() -> None:
    pages = {f"../../{file.relative_to(ROOT)}" for file in SUITES}
    assert len(pages) > 10
    assert sorted(pages - set(LINK.findall(PAGES["docs/internals/testing.md"]))) == []


def anchors_of(file: Path) -> set[str]:
    """Return the anchors that GitHub generates for a page's headings."""
    text = re.sub(r"^ *```.*?^ *```$", "", file.read_text(), flags=re.MULTILINE | re.DOTALL)
    return {
        re.sub(r"[^\w\- ]", "", each.lower()).replace(" ", "-") for each in HEADING.findall(text)
    }


@pytest.mark.slow
def test_names_that_the_glossary_finds_in_the_code_are_there() -> None:
    rows = [
        line.split("|")
        for line in PAGES["docs/reference/glossary.md"].splitlines()
        if line[:1] == "|"
    ]
    named = {name for row in rows for name in re.findall(r"`(\w+)`", row[3])}
    modules = [ast.parse(file.read_text()) for file in (ROOT / "zetcd").rglob("*.py")]
    nodes = [node for module in modules for node in ast.walk(module)]
    known = {getattr(node, field, None) for node in nodes for field in ("name", "id", "attr")}
    assert len(named) > 50
    assert sorted(named - known) == []


def test_tests_that_documents_name_exist() -> None:
    named = {
        (path, name)
        for text in PAGES.values()
        for path, name in re.findall(r"`(tests/[\w/]+\.py)::(\w+)`", text)
    }
    assert len(named) > 50
    missing = []
    for path, name in sorted(named):
        file = DOCS.parent / path
        if not file.exists() or f"def {name}(" not in file.read_text():
            missing.append(f"{path}::{name}")
    assert missing == []


def test_the_table_of_compatibility_names_every_rpc() -> None:
    text = (DOCS / "reference/etcd-compatibility.md").read_text()
    table = text[text.index("## RPCs") : text.index("## Differences in responses")]
    words = set(re.findall(r"\w+", table))
    by_service = {"Auth", "Lock", "Election", "Health"}
    missing = []
    for path in etcd_methods():
        service, name = path.removeprefix("/").rpartition(".")[2].split("/")
        if service not in by_service and name not in words:
            missing.append(path)
    assert missing == []
    assert {"Auth", "Lock", "Election", "grpc", "health"} <= words


@pytest.mark.slow
def test_nothing_cites_a_decision_record() -> None:
    """The reasons for a design belong on its topic's page in docs/internals."""
    assert not (DOCS / "decisions").exists()
    tops = ("bench", "protocol", "tests", "tools", "zetcd")
    files = [*MARKDOWN, ROOT / "pyproject.toml", *ROOT.glob("clients/*/src/*.*")]
    files += [file for top in tops for file in (ROOT / top).rglob("*.py")]
    citation = re.compile(rb"[Dd]ecisions?(/| 0\d{3})")
    assert [str(file) for file in files if citation.search(file.read_bytes())] == []


@pytest.mark.slow
def test_paths_that_pages_and_essays_cite_exist() -> None:
    tops = [ROOT / top for top in ("bench", "tests", "tools", "zetcd")]
    files_here = [*ROOT.glob("*.py"), *(file for top in tops for file in top.rglob("*.py"))]
    modules = [f"/{file.relative_to(ROOT)}" for file in files_here]
    cited, missing = 0, []
    for name, text in (PAGES | ESSAYS).items():
        rooted = set(ROOTED.findall(text))
        files = set(MODULE_FILE.findall(text)) - rooted
        cited += len(rooted) + len(files)
        missing += [f"{name}: {path}" for path in sorted(rooted) if not any(ROOT.glob(path))]
        missing += [
            f"{name}: {path}"
            for path in sorted(files)
            if not any(module.endswith(f"/{path}") for module in modules)
        ]
    assert cited > 100
    assert missing == []


def test_modules_that_pages_and_essays_cite_exist() -> None:
    missing = []
    for name, text in (PAGES | ESSAYS).items():
        for dotted in sorted(set(DOTTED.findall(text))):
            try:
                pkgutil.resolve_name(dotted)
            except AttributeError, ImportError:
                missing.append(f"{name}: {dotted}")
    assert missing == []


def test_each_accident_links_to_a_function_and_a_test_that_exist() -> None:
    page = ROOT / "docs/internals/storage.md"
    section = page.read_text().partition("## Accidents")[2].partition("\n## ")[0]
    rows = [line.split(" | ") for line in section.splitlines() if line.startswith("|")][2:]
    assert rows
    for accident, _evidence, functions, _outcome, _blind_spot, tests in rows:
        for cell in (functions, tests):
            links = re.findall(r"\[`(\w+)`\]\((\S+\.py)\)", cell)
            assert links, accident
            for name, path in links:
                assert f"def {name}(" in (page.parent / path).read_text(), name
