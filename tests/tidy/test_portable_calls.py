"""Checks that zetcd uses no function that a supported Python lacks."""

import re
from pathlib import Path

#: conda-forge's Pythons are built for glibc 2.17.
MISSING = re.compile(r"\b(?:os|signal)\.(?:memfd_create|copy_file_range|pidfd_\w+)\b")


def test_no_module_uses_a_function_that_conda_forge_lacks():
    sources = Path(__file__).parents[2].glob("zetcd/**/*.py")
    assert not [(each, name) for each in sources for name in MISSING.findall(each.read_text())]
