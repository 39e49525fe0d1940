"""Serves ``/debug``, including ``/debug/pprof`` if ``enable-pprof`` is set. This module does no I/O.

``/debug/vars`` returns a single JSON object, like Go's expvar, and uses etcd's variable names where applicable.
``/debug/pprof`` is provided for tools that expect it. Since zetcd is not a Go program, only ``cmdline`` works. Profile
requests return an error that suggests an alternative.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from zetcd.gateway.transport.http import HttpResponse
from zetcd.gateway.transport.http.writing import NO_SNIFF, TEXT, text_error
from zetcd.messages.node import LeaderInfo, MetricSample, Role

VARS: Final = "/debug/vars"
_PPROF: Final = "/debug/pprof"
_CMDLINE: Final = f"{_PPROF}/cmdline"
#: Names of the Go profiles that tools may request.
_PROFILES: Final = (
    *("allocs", "block", "goroutine", "heap", "mutex", "profile"),
    *("symbol", "threadcreate", "trace"),
)
#: The paths that etcd serves with Go's ``net/http/pprof``.
PPROF_PATHS: Final = frozenset(
    {_PPROF, f"{_PPROF}/", _CMDLINE, *(f"{_PPROF}/{each}" for each in _PROFILES)}
)
_JSON: Final = "application/json; charset=utf-8"

_STATES: Final[Mapping[Role, str]] = {
    Role.FOLLOWER: "StateFollower",
    Role.PRE_CANDIDATE: "StatePreCandidate",
    Role.CANDIDATE: "StateCandidate",
    Role.LEADER: "StateLeader",
}


class ProcessInfo(NamedTuple):
    """Information about the current process."""

    pid: int
    command_line: tuple[str, ...]


def this_process(*, hides_addresses: bool = False) -> ProcessInfo:
    """Describe the current process. Its arguments can list every member's address."""
    return ProcessInfo(os.getpid(), tuple(sys.orig_argv[:1] if hides_addresses else sys.orig_argv))


def _sum(samples: Iterable[MetricSample], name: str) -> int:
    return int(sum(each.value for each in samples if each.name == name))


def vars_response(
    process: ProcessInfo, member_id: int, info: LeaderInfo, samples: Sequence[MetricSample]
) -> HttpResponse:
    """Build the ``/debug/vars`` response. ``samples`` contains the metrics from all of the member's processes."""
    memory = {
        each.labels[0]: int(each.value)
        for each in samples
        if each.name == "zetcd_actor_resident_memory_bytes"
    }
    applied = _sum(samples, "etcd_server_proposals_applied_total")
    # Processes report their metrics at different times, so the raft actor's commit index may be older than the
    # apply actor's applied index.
    committed = max(applied, _sum(samples, "etcd_server_proposals_committed_total"))
    variables = {
        "cmdline": process.command_line,
        "file_descriptor_limit": _sum(samples, "os_fd_limit"),
        # "Sys" is Go's name for memory obtained from the OS. Here it is the total across the member's processes.
        "memstats": {"Sys": _sum(samples, "process_resident_memory_bytes"), "ByActor": memory},
        "raft.status": {
            "id": f"{member_id:x}",
            "term": info.term,
            "commit": committed,
            "lead": f"{info.leader:x}",
            "raftState": _STATES[info.role],
            "applied": applied,
        },
    }
    lines = (
        f"{msgspec.json.encode(name).decode()}: {msgspec.json.encode(value).decode()}"
        for name, value in variables.items()
    )
    body = "{\n" + ",\n".join(lines) + "\n}\n"
    return HttpResponse(200, _JSON, body.encode())


def pprof_response(path: str, process: ProcessInfo) -> HttpResponse:
    """Handle a pprof request."""
    if path == _CMDLINE:
        return HttpResponse(200, TEXT, "\0".join(process.command_line).encode(), NO_SNIFF)
    text = (
        "zetcd is not a Go program, so Go profiles are not available. Run `zetcd status` to list a "
        "member's processes.\n"
        f"To profile this gateway, try: py-spy record --pid {process.pid} --output profile.svg\n"
    )
    if path.rstrip("/") == _PPROF:
        return HttpResponse(200, TEXT, f"{_CMDLINE}\n{VARS}\n\n{text}".encode(), NO_SNIFF)
    return text_error(501, text)
