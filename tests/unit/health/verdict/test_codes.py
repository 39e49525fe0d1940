"""Tests that the table of finding codes agrees with the manual and with the code that reports findings."""

import ast
import re
from pathlib import Path

from zetcd.health.verdict import codes

ROOT = Path(__file__).parents[4]


def finding_codes():
    return sorted(code for name, code in vars(codes).items() if name.isupper())


def documented_codes(page):
    section = page.read_text().partition("### Findings\n")[2].partition("\n#")[0]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("|")][2:]
    return sorted(code for row in rows for code in re.findall(r"`(.+?)`", row[2]))


def reporting_sources():
    texts = (each.read_text() for each in (ROOT / "zetcd").rglob("*.py"))
    return [each for each in texts if "from zetcd.health.verdict" in each and "Finding(" in each]


def literal_codes(source):
    """Yield the strings that are passed as a finding's code, or that have the form of one."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Name("Finding"), [ast.Constant() | ast.JoinedStr() as code, *_]):
                yield ast.unparse(code)
            case ast.Constant(str(text)) if re.fullmatch(r"([a-z]+-)+[a-z]*", text):
                yield text


def test_the_manual_lists_exactly_the_declared_codes():
    assert documented_codes(ROOT / "docs/monitoring.md") == finding_codes()


def test_every_declared_code_is_used_by_a_module_that_reports_findings():
    names = set(re.findall(r"\bcodes\.([A-Z_]+)", "".join(reporting_sources())))
    assert sorted(getattr(codes, each) for each in names) == finding_codes()


def test_findings_take_their_codes_from_the_table():
    for source in ('Finding("new")', 'code = "disk-new"', 'code = f"disk-{state}"'):
        assert list(literal_codes(source))
    assert [code for each in reporting_sources() for code in literal_codes(each)] == []


def test_the_console_looks_only_for_declared_codes():
    script = (ROOT / "zetcd/gateway/console/overview.js").read_text()
    assert set() < set(re.findall(r'(?<!\.)\bhas\("(.+?)"\)', script)) <= set(finding_codes())
