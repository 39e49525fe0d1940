"""`python tools/lowest.py`: prints the requirements for `make suite NAME=test-lowest`.

Each dependency is pinned to the lowest version that pyproject.toml allows. The test tools use the versions in the lock
file.
"""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

_ROOT = Path(__file__).parent.parent
_TEST_TOOLS = ("grpcio", "hpack", "hypothesis", "pytest", "pytest-timeout", "pytest-xdist")


def requirements() -> list[str]:
    """Return one pinned requirement for each package."""
    project = tomllib.loads((_ROOT / "pyproject.toml").read_text())["project"]
    extras = [each for extra in project["optional-dependencies"].values() for each in extra]
    pins = []
    for declared in (*project["dependencies"], *extras):
        found = re.match(r"([\w-]+)>=([\d.]+)", declared)
        if found is None:
            raise ValueError(f"pyproject.toml: {declared} must name its lowest version with >=")
        pins.append(f"{found[1]}=={found[2]}")
    locked = re.findall(
        r"^([\w-]+)==(\S+)", (_ROOT / "requirements-dev.lock").read_text(), re.MULTILINE
    )
    return pins + [f"{name}=={version}" for name, version in locked if name in _TEST_TOOLS]


if __name__ == "__main__":
    sys.stdout.write("\n".join(requirements()) + "\n")
