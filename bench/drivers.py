"""Runs the benchmark clients, each in a separate process with a timeout."""

from __future__ import annotations

import os
import subprocess
import sys

import msgspec

from bench import tls
from bench.guard import ROOT
from bench.peers.build import build_program
from bench.results import Report, Spec

#: Extra time allowed beyond a run's planned duration for connecting, waiting for the final responses and writing the
#: report.
_EXTRA_SECONDS = 60.0
_COMMAND_SECONDS_MAX = 60.0


class DriverFailed(Exception):
    """Raised when a benchmark client fails."""


class MemberView(msgspec.Struct, frozen=True):
    """The status that a member reports through the etcd API."""

    endpoint: str
    #: The error message, if the status request failed.
    error: str = ""
    member_id: str = ""
    #: The leader's id, or 0 if there is no leader.
    leader: str = ""
    version: str = ""
    term: int = 0
    applied: int = 0
    revision: int = 0
    db_bytes: int = 0


def environment_for(endpoint: str) -> dict[str, str]:
    """Return the environment in which the Go client can reach the cluster of an endpoint."""
    return os.environ | tls.client_files(endpoint, "LOADGEN_CACERT", "LOADGEN_CERT", "LOADGEN_KEY")


def run_go(spec: Spec, seconds_max: float = 0.0) -> Report:
    """Run the load generator for the etcd API."""
    return _run([str(build_program("loadgen")), "run"], spec, seconds_max)


def load_keys(spec: Spec) -> None:
    """Preload the keys that a workload reads, so that the measured run does not have to."""
    run_go({**spec, "kind": "preload", "clients": 16, "connections": 3, "rate": 0.0})


def run_native(spec: Spec, seconds_max: float = 0.0) -> Report:
    """Run the load generator for zetcd's native protocol."""
    return _run([sys.executable, "-m", "bench.native_driver"], spec, seconds_max)


def _run(command: list[str], spec: Spec, seconds_max: float) -> Report:
    planned = float(spec["seconds"]) + float(spec["warmup_seconds"])
    limit = max(seconds_max, planned) + float(spec.get("timeout_seconds", 7.0)) + _EXTRA_SECONDS
    try:
        done = subprocess.run(
            command,
            input=msgspec.json.encode(spec),
            capture_output=True,
            timeout=limit,
            cwd=ROOT,
            env=environment_for(spec["endpoints"][0]),
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise DriverFailed(f"{spec['kind']}: the client did not end within {limit:.0f} s") from None
    if done.returncode:
        last = done.stderr.decode(errors="replace").strip().splitlines()[-1:]
        raise DriverFailed(f"{spec['kind']}: {' '.join(last) or f'exit code {done.returncode}'}")
    return msgspec.json.decode(done.stdout, type=Report)


def _say(*arguments: str) -> bytes:
    """Run a command of the Go client whose last argument is an endpoint."""
    done = subprocess.run(
        [str(build_program("loadgen")), *arguments],
        capture_output=True,
        timeout=_COMMAND_SECONDS_MAX,
        env=environment_for(arguments[-1]),
        check=False,
    )
    if done.returncode:
        raise DriverFailed(done.stderr.decode(errors="replace").strip()[-300:])
    return done.stdout


def ask_members(endpoints: list[str]) -> list[MemberView]:
    """Query the status of each member."""
    lines = _say("status", *endpoints).splitlines()
    return [msgspec.json.decode(line, type=MemberView) for line in lines]


def move_leader(member_id: str, endpoints: list[str]) -> bool:
    """Transfer leadership to the given member, and return whether the transfer succeeded."""
    try:
        _say("move-leader", member_id, *endpoints)
    except DriverFailed:
        return False
    return True


class Listed(msgspec.Struct, frozen=True):
    """The result of listing all keys."""

    keys: int
    seconds: float


def list_all(endpoint: str) -> Listed:
    """Read all keys using pagination."""
    return msgspec.json.decode(_say("list", endpoint), type=Listed)
