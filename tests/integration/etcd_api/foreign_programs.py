"""Fetches and builds the Node.js, Rust and Java clients once, and skips tests if a client is unavailable.

Each client is built in a copy of its directory under ``.go-programs``, named after a hash of its sources. All registry
access has a timeout. If a download fails or takes too long, the test is skipped.
"""

from __future__ import annotations

import hashlib
import shutil
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

import pytest

from bench.peers.build import PROGRAMS_DIR, ROOT, locked
from tests.bounded import run_bounded


class _Limits(NamedTuple):
    """Describes how to detect that a build command's dependencies are unavailable."""

    seconds: float
    #: Error messages that indicate an unavailable dependency.
    reasons: tuple[str, ...]


#: npm reports an error code for each kind of failure. The codes for an invalid lock file are not included here.
_NPM = _Limits(
    180,
    (
        *("ENOTFOUND", "EAI_AGAIN", "ETIMEDOUT", "ECONNREFUSED", "ECONNRESET", "ENETUNREACH"),
        *("ERR_SOCKET_TIMEOUT", "E403", "E404", "E502", "E503", "EBADENGINE"),
    ),
)
_CARGO = _Limits(
    1200,
    (
        *("failed to download", "Unable to update registry", "failed to get", "failed to query"),
        *("requires rustc", "is not supported by this version", "linker `cc` not found"),
    ),
)
_MAVEN = _Limits(
    600,
    (
        *("Could not transfer", "Could not resolve", "could not be resolved", "Could not find"),
        *("release version 25 not supported", "Unknown host", "No plugin found"),
    ),
)


def npm_client() -> list[str]:
    """Return the command that runs the client for npm's etcd3 package. The caller appends the endpoints."""
    _need("node", "npm")
    directory = _prepared("npm", _install_packages)
    return ["node", str(directory / "client.js")]


def rust_client() -> list[str]:
    """Return the command that runs the client for the etcd-client crate."""
    _need("cargo")
    return [str(_prepared("rust", _build_crate) / "target" / "debug" / "zetcd-client-check")]


def java_client() -> list[str]:
    """Return the command that runs the jetcd client."""
    _need("mvn", "java", "javac")
    target = _prepared("java", _build_classes) / "target"
    return ["java", "-cp", f"{target / 'classes'}:{target / 'dependency'}/*", "Client"]


def _need(*programs: str) -> None:
    for program in programs:
        if shutil.which(program) is None:
            pytest.skip(f"{program} is not installed")


def _install_packages(directory: Path) -> None:
    # Skip the packages' install scripts, since none of them is needed.
    environment = {"npm_config_fetch_retries": "1", "npm_config_fetch_timeout": "15000"}
    command = ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
    _execute(command, directory, _NPM, environment)


def _build_crate(directory: Path) -> None:
    environment = {
        "CARGO_TARGET_DIR": str(directory / "target"),
        "CARGO_NET_RETRY": "1",
        "CARGO_HTTP_TIMEOUT": "30",
    }
    if shutil.which("protoc") is None:
        # The crate generates its message types with protoc, so use the copy in grpcio-tools.
        protoc = directory / "protoc"
        protoc.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m grpc_tools.protoc "$@"\n')
        protoc.chmod(0o755)
        environment["PROTOC"] = str(protoc)
    _execute(["cargo", "build", "--locked", "-j1"], directory, _CARGO, environment)


def _build_classes(directory: Path) -> None:
    goals = ["compiler:compile", "dependency:copy-dependencies"]
    offline = ["mvn", "-q", "-B", "-o", *goals]
    # Try an offline build first, since the local repository may already contain all dependencies.
    if _run(offline, directory, _MAVEN.seconds, {})[0]:
        patience = ["-Dmaven.wagon.http.retryHandler.count=1", "-Dmaven.wagon.rto=30000"]
        _execute(["mvn", "-q", "-B", *patience, *goals], directory, _MAVEN, {})


def _prepared(name: str, build: Callable[[Path], None]) -> Path:
    """Build a client in a copy of its directory if necessary, and return the path of the copy."""
    source = ROOT / "tests" / "clients" / name
    files = sorted(each for each in source.rglob("*") if each.is_file())
    made_from = hashlib.sha256()
    for each in files:
        made_from.update(each.relative_to(source).as_posix().encode() + b"\0" + each.read_bytes())
    directory = PROGRAMS_DIR / f"{name}-{made_from.hexdigest()[:16]}"
    with locked(name):
        if not (directory / "complete").exists():
            for old in PROGRAMS_DIR.glob(f"{name}-*"):
                shutil.rmtree(old)
            shutil.copytree(source, directory)
            build(directory)
            (directory / "complete").touch()
    return directory


def _execute(
    command: list[str], directory: Path, limits: _Limits, environment: Mapping[str, str]
) -> None:
    """Run a build command. Skip the test if its dependencies are unavailable, and fail on any other error."""
    code, said = _run(command, directory, limits.seconds, environment)
    shown = f"{' '.join(command[:2])}: {said[-600:]}"
    if code is None:
        pytest.skip(f"not done within {limits.seconds} s: {shown}")
    if code:
        if any(reason in said for reason in limits.reasons):
            pytest.skip(f"cannot be had here: {shown}")
        pytest.fail(f"{' '.join(command)} failed: {said[-6000:]}")


def _run(
    command: list[str], directory: Path, seconds: float, environment: Mapping[str, str]
) -> tuple[int | None, str]:
    """Run a command at low priority. See `run_bounded`."""
    return run_bounded(["nice", "-n", "10", *command], directory, seconds, environment)
