"""Defines the messages exchanged between a test process and the keeper process that runs its cluster."""

from __future__ import annotations

from typing import Literal

import msgspec

Action = Literal["start", "leader", "kill", "restart", "pause", "resume", "restore"]


class ClusterError(RuntimeError):
    """Raised when an operation on a test cluster fails."""


class Member(msgspec.Struct, frozen=True):
    """A member of a test cluster. Its endpoints do not change across restarts."""

    name: str
    #: The ``tcp://`` endpoint of the native protocol.
    endpoint: str
    #: The ``http://`` endpoint of the etcd API, or ``https://`` in a cluster with logins.
    http_endpoint: str
    #: The path to the member's log file. The file is deleted when the cluster is torn down.
    log_file: str


class Command(msgspec.Struct, frozen=True):
    """A request to the keeper."""

    action: Action
    #: The name of the target member, if the action applies to a single member.
    name: str = ""
    #: The snapshot to restore.
    file: str = ""


class Reply(msgspec.Struct, frozen=True):
    """The keeper's response to a command, containing either the requested members or an error message."""

    members: tuple[Member, ...] = ()
    error: str = ""
