"""The build hook that generates zetcd's protobuf modules and, if possible, compiles native extensions.

The protobuf modules are generated next to their .proto files, even in an editable install, and are not under version
control. A wheel also contains the ZeroMQ C extensions and the performance-critical modules, compiled by mypyc using
their type annotations. Python imports the compiled modules in preference to their source files. Editable installs are
never compiled, so that changes to the source take effect.

    ZETCD_COMPILE       1: fail if compilation is not possible; 0: do not compile; unset: try and report the result
    ZETCD_MACHINE       x86_64 or aarch64: use Zig to compile for Linux on that architecture, with glibc 2.28 or newer
    ZETCD_LIBRARIES     a directory that keeps libraries for later builds; only `make wheel` sets it
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import runpy
import shlex
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Iterator, Sequence
from functools import cached_property, partial
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

if TYPE_CHECKING:
    from setuptools import Extension

    from tools.release.library_cache import LibraryCache

#: The directory of the etcd API's .proto files, relative to the repository root.
PROTO_FOLDER: Final = Path("zetcd/gateway/etcd/proto")
#: The directory of the C extensions, relative to the repository root, and each extension's source files.
EXTENSION_FOLDER: Final = "zetcd/runtime/sockets"
EXTENSIONS: Final = {"_libzmq": ("_libzmq.c",), "_pipes": ("_pipes.c", "pipes.c", "zmtp.c")}
_MACHINES: Final = ("x86_64", "aarch64")
#: The minor version of the oldest glibc 2.x release that portable wheels support.
_GLIBC: Final = 28
#: The compiler's optimization level. -O2 takes twice as long to compile and has no measurable benefit.
#: -O0 for tests would make the code several times slower, and would test a build that nobody runs.
_OPTIMISATION: Final = "1"
#: Compiler flags that are added to the user's CFLAGS and replace the interpreter's defaults. They make integer overflow
#: wrap, omit debug information, disable the assertions in Python's headers (but not ours), and allow direct calls
#: within a library.
_C_FLAGS: Final = "-fwrapv -g0 -DNDEBUG -fvisibility=hidden"
#: The most compilers that run at once. Each needs up to about 600 MB.
_MAX_COMPILERS: Final = 4


class Description(MetadataHookInterface):
    """Adapts the README for a package index."""

    def update(self, metadata: dict[str, Any]) -> None:
        """Set the description, unless a source package already provides it."""
        root = Path(self.root)
        script = root / "tools/release/description.py"
        if "readme" not in metadata and script.exists():
            describe = runpy.run_path(str(script))["describe"]
            metadata["readme"] = describe(root, "README.md", metadata["version"])
        # The image is built without the tools.
        metadata.setdefault("readme", "README.md")


class CustomBuildHook(BuildHookInterface[Any]):
    """Runs protoc and the compilers before the wheel's files are collected."""

    @cached_property
    def _scratch(self) -> tempfile.TemporaryDirectory[str]:
        """Return a private directory for compiling modules, since several builds may share one checkout."""
        return tempfile.TemporaryDirectory(prefix="zetcd-compile-")

    def dependencies(self) -> list[str]:
        """Return the packages required for compilation.

        These include the packages that zetcd imports, because mypyc reads their type annotations.
        """
        if obstacle():
            return []
        core = self.metadata.core
        imported = [*core.dependencies, *core.optional_dependencies["backup"]]
        return [
            *imported,
            *self.config["compile-needs"],
            *(["ziglang==0.17.*"] if _machine() else []),
        ]

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Generate the modules and their type stubs, and add them to the wheel."""
        root = Path(self.root)
        generate(root)
        build_data["artifacts"].append(f"/{PROTO_FOLDER}/*_pb2.py*")
        if version == "editable":
            return
        # Include the manual, because messages refer to its pages and `zetcd manual` displays them.
        for page in root.glob("docs/**/*.md"):
            build_data["force_include"][str(page)] = f"zetcd/{page.relative_to(root)}"
        recipe = Path(self._scratch.name, "recipe")
        recipe.write_text(_recipe_hash(root))
        build_data["extra_metadata"][str(recipe)] = recipe.name
        reason = obstacle() or self._compile(root, build_data)
        if not reason:
            _say("the busiest modules are compiled")
        elif os.environ.get("ZETCD_COMPILE") == "1":
            raise RuntimeError(f"ZETCD_COMPILE is 1, but {reason}")
        else:
            _say(f"not compiled, so it needs up to twice the CPU: {reason}")

    def _compile(self, root: Path, build_data: dict[str, Any]) -> str:
        """Add the compiled modules to the wheel. Return an error message, or an empty string on success."""
        sources = chosen(root, self.config["compile"], self.config["compile-except"])
        target, machine = Path(self._scratch.name), _machine()
        try:
            tagging = {"tag": _use_zig(machine, target)} if machine else {"infer_tag": True}
            libraries = compile_modules(root, target, sources, self.config["compile-groups"])
        except (Exception, SystemExit) as error:  # noqa: BLE001 - the sources work whatever failed
            return f"compiling failed with {error!r}; pip --verbose shows the details"
        for library in libraries:
            build_data["force_include"][str(library)] = str(library.relative_to(target / "lib"))
        build_data.update(tagging, pure_python=False)
        return ""

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the 150 MB of intermediate C and object files once the wheel has been built."""
        self._scratch.cleanup()


def _recipe_hash(root: Path) -> str:
    """Identify the flags and the pinned tools, so that `make wheels` does not keep a wheel after they change."""
    paths = [root / each for each in ("hatch_build.py", "pyproject.toml", "requirements-dev.lock")]
    flags = [os.environb.get(each, b"") for each in (b"CFLAGS", b"CPPFLAGS", b"LDFLAGS")]
    parts = [each.read_bytes() for each in paths if each.exists()]
    return hashlib.sha256(b"\0".join([*parts, *flags])).hexdigest()


def obstacle() -> str:
    """Return the reason to skip compilation, or an empty string if there is none."""
    wanted = os.environ.get("ZETCD_COMPILE", "")
    if wanted not in ("", "1"):
        return f"ZETCD_COMPILE is {wanted}"
    compiler = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")[0]
    if not (_machine() or shutil.which(compiler)):
        return f"the C compiler {compiler} is missing (it must support C23; Debian 13: apt install gcc libc6-dev)"
    if not Path(sysconfig.get_path("include"), "Python.h").exists():
        return "Python's headers are missing (a distribution's package is python3.15-dev or -devel)"
    return ""


def _machine() -> str:
    """Return the wheel's target architecture, or an empty string when building for this machine."""
    machine = os.environ.get("ZETCD_MACHINE", "")
    if machine and machine not in _MACHINES:
        raise RuntimeError(f"ZETCD_MACHINE is {machine!r}; use {' or '.join(_MACHINES)}")
    return machine


def _use_zig(machine: str, target: Path) -> str:
    """Configure setuptools to compile for ``machine`` with Zig, and return the wheel tag.

    The running interpreter's headers work for both architectures, because their C types have the same sizes and byte
    order.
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
    """Return an include directory with this Python's pyconfig.h at Debian's multiarch path for ``machine``."""
    headers, folder = Path(sysconfig.get_path("include")), target / "include"
    own = headers.parent / (sysconfig.get_config_var("MULTIARCH") or "") / headers.name
    if own.is_dir():
        shutil.copytree(own, folder / f"{machine}-linux-gnu" / headers.name)
    return folder


def _say(text: str) -> None:
    """Show a message to the user, also writing directly to the terminal because pip hides build output."""
    line = f"zetcd: {text}\n"
    sys.stderr.write(line)
    if not sys.stderr.isatty():
        with contextlib.suppress(OSError), Path("/dev/tty").open("r+b", buffering=0) as terminal:
            terminal.write(b"\n" + line.encode())


def generate(root: Path) -> None:
    """Generate the protobuf modules next to their source files.

    Each file is replaced atomically, because a zetcd process running from this checkout may be importing it.
    """
    with tempfile.TemporaryDirectory(prefix="zetcd-protoc-") as scratch:
        _run_protoc(root, Path(scratch))
        for made in Path(scratch, PROTO_FOLDER).iterdir():
            module, content = root / PROTO_FOLDER / made.name, made.read_bytes()
            if not module.exists() or module.read_bytes() != content:
                draft = module.with_name(f".{made.name}.{os.getpid()}")
                draft.write_bytes(content)
                draft.replace(module)


def _run_protoc(root: Path, target: Path) -> None:
    """Compile the .proto files under ``root`` into the corresponding directory under ``target``.

    Raises:
        RuntimeError: protoc failed. It has already printed the details.
    """
    sources = sorted(str(path.relative_to(root)) for path in (root / PROTO_FOLDER).glob("*.proto"))
    # The include directory for protobuf's well-known types.
    known = files("grpc_tools") / "_proto"
    options = [f"-I{root}", f"-I{known}", f"--python_out={target}", f"--pyi_out={target}"]
    if protoc.main(["protoc", *options, *sources]):
        raise RuntimeError(f"protoc refused {', '.join(sources)}")


def chosen(root: Path, patterns: Sequence[str], exceptions: Sequence[str]) -> list[str]:
    """Return a sorted list of the files under ``root`` that match `patterns` but not `exceptions`.

    Raises:
        RuntimeError: a pattern does not match any files.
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
    """Yield the expansions of a pattern such as ``a{b,c}d``. Only one pair of braces is supported."""
    braces = re.search(r"\{(.*)\}", pattern)
    for each in braces[1].split(",") if braces else ("",):
        yield pattern[: braces.start()] + each + pattern[braces.end() :] if braces else pattern


def grouped(sources: Sequence[str], folders: Sequence[str]) -> list[tuple[list[str], str | None]]:
    """Return the sources and the name of each shared library. A source belongs to the deepest folder that has it."""
    groups: dict[str, list[str]] = {}
    expanded = [each for pattern in folders for each in _alternatives(pattern)]
    for source in sources:
        folder = max((each for each in expanded if source.startswith(f"{each}/")), key=len)
        groups.setdefault(folder.replace("/", "_"), []).append(source)
    return [(members, name) for name, members in groups.items()]


def compile_modules(
    root: Path, target: Path, sources: Sequence[str], folders: Sequence[str]
) -> list[Path]:
    """Compile ``sources`` into ``target``/lib, and return the paths of the per-module and shared libraries.

    Raises:
        SystemExit: mypyc failed. It has already printed the details.
        setuptools.errors.CompileError: there is no C compiler, or Python's headers are missing.
    """
    os.environ["CFLAGS"] = f"{os.environ.get('CFLAGS', '')} {_C_FLAGS}".strip()
    cache = _open_cache(root, target / "lib")
    with contextlib.chdir(root):  # so that mypy finds its configuration and zetcd's packages
        _build(_c_extensions(), target, cache)
        if cache is None:
            _build(_translate(sources, folders, target), target, None)
        else:
            key = cache.build_key()
            if not cache.restore_build(key):
                _build(_translate(sources, folders, target), target, cache)
            cache.save_build(key)
    return sorted((target / "lib").rglob("*.so"))


def _open_cache(root: Path, libraries: Path) -> LibraryCache | None:
    """Return the cache that ``ZETCD_LIBRARIES`` names. The portable wheels of a release never use one."""
    folder = os.environ.get("ZETCD_LIBRARIES")
    if not folder or _machine():
        return None
    script = runpy.run_path(str(root / "tools/release/library_cache.py"))
    return script["LibraryCache"](Path(folder).absolute(), root, libraries)


def _c_extensions() -> list[Extension]:
    # Import lazily, here and below, so that builds without compiled modules need neither setuptools nor mypyc.
    from setuptools import Extension

    return [
        Extension(
            f"{EXTENSION_FOLDER}/{name}".replace("/", "."),
            [f"{EXTENSION_FOLDER}/{each}" for each in files_in_c],
            libraries=["dl", "pthread"],
            extra_compile_args=["-std=gnu23", "-O2", "-fvisibility=hidden"],
        )
        for name, files_in_c in EXTENSIONS.items()
    ]


def _translate(sources: Sequence[str], folders: Sequence[str], target: Path) -> list[Extension]:
    """Translate all ``sources`` to C, and return the extensions to build from it."""
    from mypyc.build import mypycify

    _say("compiling the busiest modules, which can take some minutes; ZETCD_COMPILE=0 skips it")
    return mypycify(
        [f"--cache-dir={target / 'types'}", *sources],
        opt_level=_OPTIMISATION,
        debug_level="0",
        separate=grouped(sources, folders),
        target_dir=str(target / "c"),
    )


def _build(extensions: list[Extension], target: Path, cache: LibraryCache | None) -> None:
    """Compile ``extensions`` into ``target``/lib on all cores, starting with the largest."""
    from setuptools import Distribution
    from setuptools.command.build_ext import build_ext

    extensions.sort(key=lambda each: -sum(map(os.path.getsize, each.sources)))
    command = build_ext(Distribution({"name": "zetcd", "ext_modules": extensions}))
    command.build_lib, command.build_temp = str(target / "lib"), str(target / "temp")
    command.parallel, command.force = min(len(os.sched_getaffinity(0)), _MAX_COMPILERS), True
    if cache is not None:
        command.build_extension = partial(cache.build_library, command)
    command.ensure_finalized()
    command.run()


if __name__ == "__main__":
    generate(Path(__file__).parent)
