"""Imports the previous release's modules into the same process as the current ones.

The released package is loaded under a different name, and its internal imports are rewritten to match.
"""

from __future__ import annotations

import atexit
import re
import shutil
import sys
import tempfile
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Final

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES

#: The name under which the released ``zetcd`` package is imported.
PACKAGE: Final = "zetcd_previous"
#: The release's own way of running its gateways in the simulator. It becomes the module ``simulated_gateways``.
_GATEWAYS: Final = "tests/simulation/gateways.py"
_FROM: Final = re.compile(r"^( *from )zetcd\b", re.MULTILINE)
_IMPORT: Final = re.compile(r"^( *import )zetcd$", re.MULTILINE)


@cache
def released_module(name: str) -> ModuleType:
    """Import a module, such as ``core.raft.log``, from the previous release."""
    _install()
    return import_module(f"{PACKAGE}.{name}")


@cache
def _install() -> None:
    directory = Path(tempfile.mkdtemp(prefix="zetcd-previous-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    released.unpack(directory, RELEASES[PREVIOUS_RELEASE])
    released.extract(directory, _GATEWAYS, revision=RELEASES[PREVIOUS_RELEASE])
    package = (directory / "zetcd").rename(directory / PACKAGE)
    (directory / _GATEWAYS).rename(package / "simulated_gateways.py")
    # The release's own file may have effects on the whole process.
    (package / "__init__.py").write_text(f"__version__ = {PREVIOUS_RELEASE!r}")
    for path in package.rglob("*.py"):
        source = _FROM.sub(rf"\1{PACKAGE}", path.read_text())
        path.write_text(_IMPORT.sub(rf"\1{PACKAGE} as zetcd", source))
    sys.path.append(str(directory))
