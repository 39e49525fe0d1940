"""Imports a released version's modules into the same process as the current ones.

The released package is loaded under a different name, and its internal imports are rewritten to match.
"""

from __future__ import annotations

import re
import sys
from functools import cache
from importlib import import_module
from importlib.abc import InspectLoader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_loader
from types import ModuleType
from typing import Final

from tests.compatibility import released
from tests.compatibility.record import REVISION

#: The name under which the released ``zetcd`` package is imported.
PACKAGE: Final = f"zetcd_{REVISION}"
_IMPORT: Final = re.compile(r"^( *(?:from|import) )zetcd\b", re.MULTILINE)


def released_module(name: str) -> ModuleType:
    """Import a module, such as ``raft.log``, from the released version."""
    _install()
    return import_module(f"{PACKAGE}.{name}")


@cache
def _install() -> None:
    with released.open_archive("zetcd") as archive:
        members = [each for each in archive.getmembers() if each.name.endswith(".py")]
        contents = {each.name: archive.extractfile(each) for each in members}
        sources = {name: file.read().decode() for name, file in contents.items() if file}
    sys.meta_path.append(_Importer(sources))


class _Importer(MetaPathFinder, InspectLoader):
    """Finds and loads the modules of `PACKAGE`."""

    def __init__(self, sources: dict[str, str]) -> None:
        """Store ``sources``, which maps file paths to source code."""
        self._sources = sources

    def find_spec(
        self, fullname: str, path: object = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        del path, target
        is_known = fullname.partition(".")[0] == PACKAGE and self._path_of(fullname)
        return spec_from_loader(fullname, self) if is_known else None

    def _path_of(self, fullname: str) -> str:
        """Return the path of a module, or an empty string if it does not exist."""
        path = "zetcd" + fullname.removeprefix(PACKAGE).replace(".", "/")
        candidates = (f"{path}/__init__.py", f"{path}.py")
        return next((each for each in candidates if each in self._sources), "")

    def is_package(self, fullname: str) -> bool:
        return self._path_of(fullname).endswith("/__init__.py")

    def get_source(self, fullname: str) -> str:
        return _IMPORT.sub(rf"\1{PACKAGE}", self._sources[self._path_of(fullname)])
