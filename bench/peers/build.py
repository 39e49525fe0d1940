"""Builds this repository's Go programs and caches them in ``.go-programs`` in the repository root.

    python -m bench.peers.build              the list, with what is built already
    python -m bench.peers.build etcd         builds one and prints its path

A program is rebuilt when its module or the Go compiler changes. Dependency versions are pinned by each module's go.mod
and go.sum. Concurrent test processes wait for each other's builds. ``PROGRAMS`` lists the available programs.
"""

from __future__ import annotations

import argparse
import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[2]
#: The cache of built programs. It is ignored by git and removed by `make clean`.
PROGRAMS_DIR: Final = ROOT / ".go-programs"
BUILD_SECONDS_MAX: Final = 1800
#: Omitting debug information, and collecting the compiler's garbage less often, makes a first build an eighth cheaper.
#: `.ci/run` builds the Go client with the same flags, so that the standard library is compiled only once.
_GO_VARIABLES: Final = {
    "GOFLAGS": "-trimpath -gcflags=all=-dwarf=false -ldflags=-w -buildvcs=false -mod=readonly",
    "GOGC": "400",
    "GOWORK": "off",
}
#: Fragments of the errors that Go prints when a module is not cached and cannot be downloaded.
_UNREACHABLE: Final = (
    "dial tcp",
    "i/o timeout",
    "no such host",
    "connection refused",
    "TLS handshake timeout",
    "403 Forbidden",
    "502 Bad Gateway",
    "503 Service Unavailable",
)
#: Fragments of the errors with which an older Go rejects a module.
_TOO_OLD: Final = ("go.mod requires go", "invalid go version", "toolchain not available")


class BuildUnavailable(Exception):
    """Raised when Go is missing or too old, or when a program's modules cannot be downloaded."""


class BuildFailed(Exception):
    """Raised when a program fails to compile."""


@dataclass(frozen=True)
class Program:
    """An executable that is built from a Go module with pinned dependencies."""

    #: The module's directory, relative to the repository root.
    module: str
    #: The Go import path of the package to build.
    package: str = "."
    #: Additional arguments for ``go build``.
    flags: tuple[str, ...] = ()


PROGRAMS: Final[dict[str, Program]] = {
    "etcd": Program("bench/peers/etcd"),
    # Older etcd releases that serve as source clusters for a standby. A program's name must not start with another
    # program's name followed by a hyphen.
    "etcd3.5": Program("bench/peers/etcd-3.5"),
    "etcd3.6": Program("bench/peers/etcd-3.6"),
    "etcdutl": Program("bench/peers/etcd", "go.etcd.io/etcd/etcdutl/v3"),
    "loadgen": Program("bench/peers/loadgen"),
    "etcdctl": Program("bench/peers/etcd", "go.etcd.io/etcd/etcdctl/v3"),
    "goclient": Program("tests/clients/go"),
    # Disable optimization for the Kubernetes types, which make up most of the build but are barely used.
    "apiserver": Program(
        "tests/clients/apiserver",
        flags=("-gcflags=k8s.io/...=-N -l -dwarf=false", "-ldflags=-s -w"),
    ),
    "stories": Program("tests/rig/drivers", "./stories"),
    "clients": Program("tests/rig/drivers", "./clients"),
    "application": Program("tests/rig/drivers", "./application"),
}


def go_version() -> str:
    """Return the Go toolchain's version, operating system and architecture.

    Raises:
        BuildUnavailable: Go is not installed.
    """
    if shutil.which("go") is None:
        raise BuildUnavailable("go is not installed: https://go.dev/dl")
    return _run_go(["env", "GOVERSION", "GOOS", "GOARCH"], ROOT)


def require_go(name: str) -> None:
    """Check that Go accepts a program's module, without building it.

    Raises:
        BuildUnavailable: Go is missing or too old.
        BuildFailed: Go rejects the module for another reason.
    """
    module = ROOT / PROGRAMS[name].module
    needed = re.findall(r"^go (\S+)", (module / "go.mod").read_text(), re.MULTILINE)[0]
    advice = f"install Go {needed} or newer from https://go.dev/dl"
    if shutil.which("go") is None:
        raise BuildUnavailable(f"go is not installed; {advice}")
    # Go decides, because some versions download a newer toolchain by themselves.
    try:
        _run_go(["list", "-m"], module)
    except BuildFailed as error:
        if not any(words in str(error) for words in _TOO_OLD):
            raise
        raise BuildUnavailable(f"{go_version().split()[0]} is too old; {advice}") from error


@cache
def build_program(name: str) -> Path:
    """Return the path of the named program, building it first if necessary.

    Raises:
        BuildUnavailable: the program cannot be built on this machine.
        BuildFailed: the program failed to compile.
    """
    require_go(name)
    program = PROGRAMS[name]
    module = ROOT / program.module
    built = PROGRAMS_DIR / f"{name}-{_digest(module)}"
    if built.exists():
        return built
    with locked(name):
        if not built.exists():
            print(f"building {name} with Go, which can take minutes", file=sys.stderr)
            # Build under a temporary name, so that the final path never refers to an incomplete file.
            unfinished = built.with_name(f"{built.name}.{os.getpid()}")
            arguments = [*program.flags, "-o", str(unfinished), program.package]
            _run_go(["build", *arguments], module)
            for old in PROGRAMS_DIR.glob(f"{name}-*"):
                if old != unfinished:
                    old.unlink(missing_ok=True)
            unfinished.rename(built)
    return built


def _digest(module: Path) -> str:
    """Return a digest of the module's source files and the Go version."""
    found = hashlib.sha256(go_version().encode())
    for path in sorted(module.rglob("*")):
        if path.suffix in (".go", ".mod", ".sum"):
            found.update(path.relative_to(module).as_posix().encode() + b"\0")
            found.update(path.read_bytes())
    return found.hexdigest()[:16]


@contextmanager
def locked(name: str) -> Iterator[None]:
    """Hold an exclusive build lock for the given name, creating `PROGRAMS_DIR` if necessary."""
    PROGRAMS_DIR.mkdir(exist_ok=True)
    with (PROGRAMS_DIR / f".{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _run_go(arguments: list[str], directory: Path) -> str:
    done = subprocess.run(
        ["go", *arguments],
        cwd=directory,
        env=os.environ | _GO_VARIABLES,
        capture_output=True,
        text=True,
        check=False,
        timeout=BUILD_SECONDS_MAX,
    )
    if not done.returncode:
        return done.stdout
    last = done.stderr[-3000:]
    if any(word in done.stderr for word in _UNREACHABLE):
        raise BuildUnavailable(f"Go cannot fetch modules: {last[-300:]}")
    raise BuildFailed(last)


def main() -> int:
    """Build the programs given on the command line, or list all programs if none are given."""
    parser = argparse.ArgumentParser(prog="python -m bench.peers.build", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(PROGRAMS))
    names = parser.parse_args().names
    unknown = [name for name in names if name not in PROGRAMS]
    if unknown:
        parser.error(f"no such program: {', '.join(unknown)} (there are {', '.join(PROGRAMS)})")
    try:
        for name in names:
            print(build_program(name))
        if not names:
            _list()
    except (BuildUnavailable, BuildFailed) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


def _list() -> None:
    for name, program in PROGRAMS.items():
        built = next(PROGRAMS_DIR.glob(f"{name}-*"), None)
        print(f"{name:12} {program.module:28} {built.name if built else 'not built'}")


if __name__ == "__main__":
    sys.exit(main())
