"""What is made when zetcd is built or installed: protobuf modules, and machine code if possible.

The modules of the .proto files lie beside their sources, in an editable install too, and are not in version control.
A wheel also holds the busiest modules as machine code, made by mypyc from their types, and the C extensions for ZeroMQ.
The interpreter prefers them to the sources beside them. An editable install is never compiled: it runs what is edited.

    ZETCD_COMPILE   1: fail if it cannot be compiled; 0: do not try; not set: try, and say what became of it
    ZETCD_MACHINE   x86_64 or aarch64: compile with Zig, for every Linux of that kind with glibc 2.28 or newer
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Iterator, Sequence
from functools import cached_property
from importlib.resources import files
from pathlib import Path
from typing import Any, Final

from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface

#: Sources of the etcd API, from the root of the repository.
PROTO_FOLDER: Final = Path("zetcd/gateway/etcd/proto")
#: The C extensions: their folder from the root of the repository, and the sources of each.
EXTENSION_FOLDER: Final = "zetcd/runtime/sockets"
EXTENSIONS: Final = {"_libzmq": ("_libzmq.c",), "_pipes": ("_pipes.c", "pipes.c", "zmtp.c")}
_MACHINES: Final = ("x86_64", "aarch64")
#: Minor version of the oldest glibc 2 on which a wheel for other machines runs.
_GLIBC: Final = 28
#: The compiler's option -O: 2 takes twice as long for no gain that could be measured.
_OPTIMISATION: Final = "1"
#: Beside those of the user, instead of the interpreter's own: counting may wrap, no debug information,
#: no assertions of Python's headers (ours stay), and direct calls within a library.
_C_FLAGS: Final = "-fwrapv -g0 -DNDEBUG -fvisibility=hidden"


class CustomBuildHook(BuildHookInterface[Any]):
    """Runs protoc and the compilers before the files of the wheel are collected."""

    @cached_property
    def _scratch(self) -> tempfile.TemporaryDirectory[str]:
        """Return where modules are compiled; each build has its own, as several may run in one checkout."""
        return tempfile.TemporaryDirectory(prefix="zetcd-compile-")

    def dependencies(self) -> list[str]:
        """Return what compiling needs; mypyc reads the types of the packages that zetcd imports."""
        if obstacle():
            return []
        core = self.metadata.core
        imported = [*core.dependencies, *core.optional_dependencies["backup"]]
        return [
            *imported,
            *self.config["compile-needs"],
            *(["ziglang==0.15.*"] if _machine() else []),
        ]

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Generate the modules and their type stubs, and take them into the wheel."""
        root = Path(self.root)
        generate(root)
        build_data["artifacts"].append(f"/{PROTO_FOLDER}/*_pb2.py*")
        if version == "editable":
            return
        # Messages refer to these pages, and `zetcd manual` shows them.
        for page in root.glob("docs/*.md"):
            build_data["force_include"][str(page)] = f"zetcd/docs/{page.name}"
        reason = obstacle() or self._compile(root, build_data)
        if not reason:
            _say("the busiest modules are compiled")
        elif os.environ.get("ZETCD_COMPILE") == "1":
            raise RuntimeError(f"ZETCD_COMPILE is 1, but {reason}")
        else:
            _say(f"not compiled, so it needs up to twice the CPU: {reason}")

    def _compile(self, root: Path, build_data: dict[str, Any]) -> str:
        """Add machine code to the wheel; return why that failed, empty = it succeeded."""
        sources = chosen(root, self.config["compile"], self.config["compile-except"])
        target, machine = Path(self._scratch.name), _machine()
        _say("compiling the busiest modules, which takes some minutes; ZETCD_COMPILE=0 skips it")
        try:
            tagging = {"tag": _use_zig(machine, target)} if machine else {"infer_tag": True}
            libraries = compile_modules(root, target, sources)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - the sources work whatever failed
            return f"compiling failed with {error!r}; pip --verbose shows the details"
        for library in libraries:
            build_data["force_include"][str(library)] = str(library.relative_to(target / "lib"))
        build_data.update(tagging, pure_python=False)
        return ""

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove what is in the wheel now: 150 MB of C and objects."""
        self._scratch.cleanup()


def obstacle() -> str:
    """Return why compiling is not tried; empty = nothing prevents it."""
    wanted = os.environ.get("ZETCD_COMPILE", "")
    if wanted not in ("", "1"):
        return f"ZETCD_COMPILE is {wanted}"
    compiler = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")[0]
    if not (_machine() or shutil.which(compiler)):
        return f"the C compiler {compiler} is missing (Debian: apt install gcc python3-dev)"
    if not Path(sysconfig.get_path("include"), "Python.h").exists():
        return "Python's headers are missing (Debian: apt install python3-dev)"
    return ""


def _machine() -> str:
    """Return the kind of machine that the wheel is for; empty = for this machine."""
    machine = os.environ.get("ZETCD_MACHINE", "")
    if machine and machine not in _MACHINES:
        raise RuntimeError(f"ZETCD_MACHINE is {machine!r}; use {' or '.join(_MACHINES)}")
    return machine


def _use_zig(machine: str, target: Path) -> str:
    """Let setuptools compile for ``machine``; return the tag of the wheel.

    The headers of this Python serve for both machines: their C types have the same sizes and byte order.
    """
    options = ["-target", f"{machine}-linux-gnu.2.{_GLIBC}", f"-I{_own_headers(machine, target)}"]
    zig = shlex.join([str(files("ziglang") / "zig"), "cc", *options])
    python = sysconfig.get_config_var("py_version_nodot")
    os.environ.update(
        CC=zig,
        LDSHARED=f"{zig} -shared -s",
        SETUPTOOLS_EXT_SUFFIX=f".cpython-{python}-{machine}-linux-gnu.so",
    )
    return f"cp{python}-cp{python}-manylinux_2_{_GLIBC}_{machine}"


def _own_headers(machine: str, target: Path) -> Path:
    """Return a folder that has this Python's pyconfig.h where Debian's headers look for that of ``machine``."""
    headers, folder = Path(sysconfig.get_path("include")), target / "include"
    own = headers.parent / (sysconfig.get_config_var("MULTIARCH") or "") / headers.name
    if own.is_dir():
        shutil.copytree(own, folder / f"{machine}-linux-gnu" / headers.name)
    return folder


def _say(text: str) -> None:
    """Tell the person who installs. pip hides the output of a build, so the terminal gets it directly."""
    line = f"zetcd: {text}\n"
    sys.stderr.write(line)
    if not sys.stderr.isatty():
        with contextlib.suppress(OSError), Path("/dev/tty").open("r+b", buffering=0) as terminal:
            terminal.write(b"\n" + line.encode())


def generate(root: Path) -> None:
    """Write the modules beside their sources, each by a rename: a zetcd of this checkout may be importing them."""
    with tempfile.TemporaryDirectory(prefix="zetcd-protoc-") as scratch:
        _run_protoc(root, Path(scratch))
        for made in Path(scratch, PROTO_FOLDER).iterdir():
            module, content = root / PROTO_FOLDER / made.name, made.read_bytes()
            if not module.exists() or module.read_bytes() != content:
                draft = module.with_name(f".{made.name}.{os.getpid()}")
                draft.write_bytes(content)
                draft.replace(module)


def _run_protoc(root: Path, target: Path) -> None:
    """Write the modules of the sources below ``root`` to the same folder below ``target``.

    Raises:
        RuntimeError: protoc found something wrong; it has said what.
    """
    sources = sorted(str(path.relative_to(root)) for path in (root / PROTO_FOLDER).glob("*.proto"))
    # protoc finds its own well-known types there.
    known = files("grpc_tools") / "_proto"
    options = [f"-I{root}", f"-I{known}", f"--python_out={target}", f"--pyi_out={target}"]
    if protoc.main(["protoc", *options, *sources]):
        raise RuntimeError(f"protoc refused {', '.join(sources)}")


def chosen(root: Path, patterns: Sequence[str], exceptions: Sequence[str]) -> list[str]:
    """Return the files below ``root`` that match a pattern and no exception, sorted.

    Raises:
        RuntimeError: a pattern matches nothing.
    """
    found: set[str] = set()
    for pattern in patterns:
        for each in _alternatives(pattern):
            paths = _matching(root, each)
            if not paths:
                raise RuntimeError(f"pyproject.toml: compile: nothing matches {each}")
            found |= paths
    for pattern in exceptions:
        for each in _alternatives(pattern):
            found -= _matching(root, each)
    return sorted(found)


def _matching(root: Path, pattern: str) -> set[str]:
    return {str(path.relative_to(root)) for path in root.glob(pattern)}


def _alternatives(pattern: str) -> Iterator[str]:
    """Yield the patterns that ``a{b,c}d`` stands for; there is at most one pair of braces."""
    braces = re.search(r"\{(.*)\}", pattern)
    for each in braces[1].split(",") if braces else ("",):
        yield pattern[: braces.start()] + each + pattern[braces.end() :] if braces else pattern


def compile_modules(root: Path, target: Path, sources: Sequence[str]) -> list[Path]:
    """Compile ``sources`` into ``target``/lib; returns the libraries, one for each module and one for all.

    Raises:
        SystemExit: mypyc found something wrong; it has said what.
        setuptools.errors.CompileError: there is no C compiler, or Python's headers are missing.
    """
    # Needed only here: whoever wants no compiled modules needs no mypyc.
    from mypyc.build import mypycify
    from setuptools import Distribution, Extension
    from setuptools.command.build_ext import build_ext

    before = Path.cwd()
    os.chdir(root)  # mypy finds its configuration and zetcd's packages there
    try:
        gateways = [each for each in sources if each.startswith("zetcd/gateway/")]
        others = [each for each in sources if each not in gateways]
        extensions = mypycify(
            [f"--cache-dir={target / 'types'}", *sources],
            opt_level=_OPTIMISATION,
            debug_level="0",
            # Two halves of about the same size, for two cores.
            separate=[(gateways, "zetcd_gateways"), (others, "zetcd_others")],
            target_dir=str(target / "c"),
        )
        extensions.extend(
            Extension(
                f"{EXTENSION_FOLDER}/{name}".replace("/", "."),
                [f"{EXTENSION_FOLDER}/{each}" for each in files_in_c],
                libraries=["dl", "pthread"],
                extra_compile_args=["-O2", "-fvisibility=hidden"],
            )
            for name, files_in_c in EXTENSIONS.items()
        )
        os.environ["CFLAGS"] = f"{os.environ.get('CFLAGS', '')} {_C_FLAGS}".strip()
        command = build_ext(Distribution({"name": "zetcd", "ext_modules": extensions}))
        command.build_lib, command.build_temp = str(target / "lib"), str(target / "temp")
        command.parallel = True
        command.ensure_finalized()
        command.run()
    finally:
        os.chdir(before)
    return sorted((target / "lib").rglob("*.so"))


if __name__ == "__main__":
    generate(Path(__file__).parent)
