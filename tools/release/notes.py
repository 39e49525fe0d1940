"""Prints this version's section of the changelog, after checking that a tag may be published.

python -m tools.release.notes TAG
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

from zetcd import __version__


def notes(tag: str, changelog: str) -> str:
    """Return the release notes, or exit if the tag is not this version's or the version has no release date."""
    if tag != f"v{__version__}":
        sys.exit(f"zetcd: TAG is {tag!r}, but this checkout must be published as v{__version__}")
    heading = rf"^## \[{re.escape(__version__)}\] - \d{{4}}-\d\d-\d\d\n"
    found = re.search(rf"{heading}(.*?)(?=^## |\Z)", changelog, re.MULTILINE | re.DOTALL)
    if found is None:
        sys.exit(f"zetcd: CHANGELOG.md must have the heading '## [{__version__}] - YYYY-MM-DD'")
    return found[1].strip()


if __name__ == "__main__":
    print(notes(sys.argv[1], (Path(__file__).parents[2] / "CHANGELOG.md").read_text()))
