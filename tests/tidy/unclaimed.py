"""`python -m tests.tidy.unclaimed`: prints the tests that neither CI nor the gate runs, and fails if there are any.

It also fails if an entry of CI's list matches no test.
It collects all tests once, and then lets pytest's own hooks select among them for each command.
"""

import argparse
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.ci_list import IN_CI
from tests.tiers import TURNS
from tools.suites import commands, gate

_MAKEFILE = Path(__file__).parents[2] / "Makefile"
_CI = ("test", "test-interpreted", "test-extended", "charts")
_PARSER = argparse.ArgumentParser()
for _option in ("-m", "-k", "-n", "-o", "--timeout"):
    _PARSER.add_argument(_option, default="")
_PARSER.add_argument("--turn", type=int)


def _runs_of_pytest(name, *assignments):
    """Yield the options and the paths of each run of pytest that a suite or `make test` starts."""
    variables = dict.fromkeys(commands.VARIABLES, "") | dict(x.split("=", 1) for x in assignments)
    with patch.dict(os.environ, variables):
        recipe = re.search(r"(?m)^test:.*\n(.*)", _MAKEFILE.read_text())[1]
        fast = re.sub(r"(-n )?\$\(.*?\)(,3\))?", "", recipe)
        script = "\n".join((commands.scripts() | {"test": [fast]})[name])
    for line in re.findall(r"-m pytest ([^|\n]*)", script):
        words = subprocess.check_output(["bash", "-c", f"printf '%s\\n' {line}"], text=True)
        options, rest = _PARSER.parse_known_args(words.splitlines())
        yield options, tuple(each for each in rest if not each.startswith("-")) or ("tests",)


class _Claims:
    """A plugin that finds the tests that no run selects."""

    unclaimed = ("nothing was collected",)
    stale = ()

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, session, config, items):
        config.pluginmanager.unregister(self)
        parts = [[*x.name.split(":", 1), *shlex.split(x.size)] for x in gate.PARTS]
        left = list(items)
        self.stale = [
            x for x in IN_CI if not any(f"{each.nodeid}[".startswith(x) for each in items)
        ]
        for options, paths in (x for words in (*zip(_CI), *parts) for x in _runs_of_pytest(*words)):
            config.option.markexpr, config.option.keyword = options.m, options.k
            claimed = set()
            for config.option.turn in [None] if options.turn is None else range(TURNS):
                chosen = [each for each in left if each.nodeid.startswith(paths)]
                config.hook.pytest_collection_modifyitems(
                    session=session, config=config, items=chosen
                )
                claimed.update(chosen)
            left = [each for each in left if each not in claimed]
        self.unclaimed = [each.nodeid for each in left]
        config.option.markexpr, config.option.turn, items[:] = "", None, []
        return (yield)


if __name__ == "__main__":
    claims = _Claims()
    code = pytest.main(["--collect-only", "-qq"], plugins=[claims])
    print("Neither CI nor the gate runs:", *claims.unclaimed or ["none"], sep="\n  ")
    print("CI's list names no test with:", *claims.stale or ["none"], sep="\n  ")
    sys.exit(bool(claims.unclaimed or claims.stale) or code != pytest.ExitCode.NO_TESTS_COLLECTED)
