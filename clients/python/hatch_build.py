"""Build hooks that package ``zetcd.client`` and every module that it imports as zetcd-client."""

from __future__ import annotations

import ast
import re
import runpy
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

#: The directory that contains the package in wheels and source distributions. See loader.py for the reason.
FOLDER = "_zetcd_client"


class Metadata(MetadataHookInterface):
    """Sets the client's version to match the server's, and adapts the README for a package index."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set both fields. Hatchling skips this hook in a source package, which already provides them."""
        root = source_root(self.root)
        text = (root / "zetcd/__init__.py").read_text(encoding="utf-8")
        metadata["version"] = re.findall(r'^__version__ = "(.+)"', text, re.MULTILINE)[0]
        describe = runpy.run_path(str(root / "tools/release/description.py"))["describe"]
        metadata["readme"] = describe(root, "clients/python/README.md", metadata["version"])


class Modules(BuildHookInterface[Any]):
    """Adds the client's modules to the distribution being built."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Register the files to include in the build."""
        if version == "editable":
            raise RuntimeError("to edit the client, install the root of the repository with -e")
        root = source_root(self.root)
        for file in (*client_files(root), root / "zetcd/py.typed"):
            build_data["force_include"][str(file)] = f"{FOLDER}/{file.relative_to(root).as_posix()}"
        if self.target_name == "wheel":
            self._append_loader(root / "zetcd/__init__.py", build_data["force_include"])

    def _append_loader(self, file: Path, included: dict[str, str]) -> None:
        self._scratch = tempfile.TemporaryDirectory()
        joined = Path(self._scratch.name, file.name)
        joined.write_bytes(file.read_bytes() + b"\n" + Path(self.root, "loader.py").read_bytes())
        included[str(joined)] = included.pop(str(file))

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove what `initialize` has written."""
        if self.target_name == "wheel":
            self._scratch.cleanup()


def source_root(project: str) -> Path:
    """Return the directory that contains the package, in either a source distribution or the repository."""
    unpacked = Path(project, FOLDER)
    return unpacked if unpacked.is_dir() else Path(project).parents[1]


def client_files(root: Path) -> list[Path]:
    """Return the source files of ``zetcd.client``, ``zetcd.curve_keys`` and their transitive imports."""
    found: set[Path] = set()
    waiting = [*(root / "zetcd/client").rglob("*.py"), root / "zetcd/curve_keys.py"]
    while waiting:
        file = waiting.pop()
        if file not in found:
            found.add(file)
            waiting += [each for name in _imported(file) for each in _files_of(root, name)]
    return sorted(found)


def _imported(file: Path) -> Iterator[str]:
    """Yield the dotted names that a module imports, including imports inside functions."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{each.name}" for each in node.names)


def _files_of(root: Path, name: str) -> Iterator[Path]:
    """Yield the zetcd files that are executed by importing ``name``, including its parent packages."""
    parts = name.split(".")
    for length in range(1, len(parts) + 1) if parts[0] == "zetcd" else ():
        path = root.joinpath(*parts[:length])
        yield from filter(Path.is_file, (path / "__init__.py", path.with_suffix(".py")))
