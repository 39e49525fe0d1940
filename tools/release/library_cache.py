"""Keeps compiled libraries between runs of `make wheel`, under a hash of everything that went into them.

    KEY.so      a library, keyed by its preprocessed C, the compiler's commands and the compiler's programs
    KEY.json    the libraries of a whole build, keyed by everything that mypyc reads and by the C toolchain

An entry never changes and appears atomically, so builds can share the directory without a lock.
`docs/internals/testing.md` explains why mypyc's own incremental mode is not used.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from functools import cache
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from setuptools import Extension
from setuptools.command.build_ext import build_ext

#: The size at which the least recently used entries are deleted. It holds about twenty unrelated builds.
MAX_BYTES: Final = 1 << 30
#: The files of a checkout that can affect the generated C.
_INPUTS: Final = ("zetcd/**/*.py", "zetcd/**/*.pyi", "hatch_build.py", "pyproject.toml")
#: The variables that the linker reads. The compiler's variables show in its command or in the preprocessed C.
_LINKER_VARIABLES: Final = ("LIBRARY_PATH", "LD_RUN_PATH")
#: The preprocessed C covers the contents of these paths. Only Windows uses the symbols, which setuptools adds late.
_UNKEYED_OPTIONS: Final = ("sources", "depends", "include_dirs", "export_symbols")
_CHECKSUM_BYTES: Final = 32


def _hash(parts: Iterable[object]) -> str:
    whole = hashlib.sha256()
    for part in parts:
        whole.update(_checksum(part if isinstance(part, bytes) else repr(part).encode()))
    return whole.hexdigest()


def _checksum(content: bytes) -> bytes:
    return hashlib.sha256(content).digest()


def _output(*command: str) -> bytes:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


@cache
def _programs_key(*command: str) -> str:
    """Identify a compiler command, including the programs that it starts."""
    helpers = [_output(*command, f"-print-prog-name={each}") for each in ("cc1", "as", "ld")]
    paths = [
        shutil.which(each) for each in (command[0], *(os.fsdecode(h).strip() for h in helpers))
    ]
    programs = [Path(each).read_bytes() for each in paths if each]
    return _hash([command, _output(*command, "--version"), *programs])


def library_key(command: build_ext, extension: Extension) -> str:
    """Return a key that changes whenever ``command`` could build a different library from ``extension``."""
    compiler, linker = command.compiler.compiler_so, command.compiler.linker_so
    folders = [f"-I{each}" for each in (*extension.include_dirs, *command.compiler.include_dirs)]
    # mypyc's headers expand __FILE__ in error messages, and each clone has those headers at a different path.
    relative = [f"-fmacro-prefix-map={each}=." for each in extension.include_dirs]
    flags = [*extension.extra_compile_args, *relative]
    code = _output(*compiler, *folders, *flags, "-E", "-P", *extension.sources)
    options = [each for each in vars(extension).items() if each[0] not in _UNKEYED_OPTIONS]
    variables = [os.environ.get(each) for each in _LINKER_VARIABLES]
    return _hash([_programs_key(*compiler), _programs_key(*linker), variables, options, code])


def _versions(paths: Iterable[Path]) -> dict[Path, tuple[int, int]]:
    """Return values that change whenever one of the files is written, even if its content is restored afterwards."""
    return {path: ((status := path.stat()).st_ino, status.st_ctime_ns) for path in paths}


class LibraryCache:
    """The cache in ``folder``, as one build of the checkout ``root`` uses it to fill the directory ``target``."""

    def __init__(self, folder: Path, root: Path, target: Path) -> None:
        self._folder, self._root, self._target = folder, root, target
        self._inputs = _versions(sorted(path for each in _INPUTS for path in root.glob(each)))
        self._c_inputs = _versions(root.glob("zetcd/**/*.[ch]"))
        #: The key of each library in ``target``, by its relative path.
        self._keys: dict[str, str] = {}
        self._is_writable = True

    def build_library(self, command: build_ext, extension: Extension) -> None:
        """Take an extension's library from the cache, or compile it and add it."""
        key, name = library_key(command, extension), command.get_ext_filename(extension.name)
        if not self._restore_library(name, key):
            build_ext.build_extension(command, extension)
            if _versions(self._c_inputs) == self._c_inputs:
                self._write(f"{key}.so", (self._target / name).read_bytes())
        self._keys[name] = key

    def build_key(self) -> str:
        """Return a key that changes whenever compiling the checkout could give different libraries.

        Build the C extensions first, because their keys identify the compiler, its flags and the system's headers.
        """
        sources = [
            (each.relative_to(self._root), _checksum(each.read_bytes())) for each in self._inputs
        ]
        packages = sorted({f"{each.name} {each.version}" for each in distributions()})
        tools = [sorted(self._keys.items()), sys.version, packages, os.environ.get("MYPYPATH")]
        return _hash([tools, sources])

    def restore_build(self, key: str) -> bool:
        """Take all libraries of an earlier build from the cache, and return whether it had them."""
        listed = self._read(f"{key}.json")
        return listed is not None and all(
            self._restore_library(*each) for each in json.loads(listed).items()
        )

    def save_build(self, key: str) -> None:
        """Record this build's libraries, and delete the least recently used entries beyond `MAX_BYTES`.

        Raises:
            RuntimeError: a source was edited during the build, so the libraries may not match it.
        """
        before = self._inputs | self._c_inputs
        if edited := _versions(before).items() - before.items():
            raise RuntimeError(f"{min(edited)[0]} was changed during the build; build again")
        self._write(f"{key}.json", json.dumps(self._keys).encode())
        # Another build may be deleting entries too.
        with contextlib.suppress(OSError):
            entries, total = self._folder.glob("[0-9a-f]" * 64 + ".*"), 0
            for entry in sorted(entries, key=os.path.getmtime, reverse=True):
                total += entry.stat().st_size
                if total > MAX_BYTES:
                    entry.unlink()

    def _restore_library(self, name: str, key: str) -> bool:
        content = self._read(f"{key}.so")
        if content is not None:
            library = self._target / name
            library.parent.mkdir(parents=True, exist_ok=True)
            library.write_bytes(content)
            library.chmod(0o755)
            self._keys[name] = key
        return content is not None

    def _read(self, name: str) -> bytes | None:
        """Return an entry's content, or None if the entry is missing, unreadable or damaged."""
        try:
            stored = (self._folder / name).read_bytes()
            os.utime(self._folder / name)
        except OSError:
            return None
        checksum, content = stored[:_CHECKSUM_BYTES], stored[_CHECKSUM_BYTES:]
        return content if checksum == _checksum(content) else None

    def _write(self, name: str, content: bytes) -> None:
        if not self._is_writable:
            return
        try:
            self._folder.mkdir(parents=True, exist_ok=True)
            with tempfile.NamedTemporaryFile(dir=self._folder, prefix=name, delete=False) as draft:
                draft.write(_checksum(content) + content)
            Path(draft.name).replace(self._folder / name)
        except OSError as error:
            self._is_writable = False
            print(f"zetcd: the libraries are not cached: {error}", file=sys.stderr)
