"""Starts the temporary members that the benchmark measures."""

from __future__ import annotations

import contextlib
import ctypes
import http.client
import mmap
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.commands.supervise import ACTORS
from zetcd.commands.temporary_nodes import (
    reserve_address,
    temporary_directory,
    temporary_nodes,
)
from zetcd.config import Config
from zetcd.messages.node import ActorRole
from zetcd.runtime.mailbox import Address
from zetcd.runtime.processes.process import die_with_parent

_PREFIX: Final = "zetcd-bench-"
#: How long a program may take to print its version.
_VERSION_SECONDS: Final = 20.0
#: How much of a program is read to recognize a script.
_HEAD_BYTES: Final = 4096
_METRICS_SECONDS: Final = 5.0
_SYNC_BUCKET: Final = re.compile(
    rb'^etcd_disk_wal_fsync_duration_seconds_bucket\{le="([\d.]+|\+Inf)"\} (\S+)$', re.MULTILINE
)


class NotEtcd(Exception):
    """Raised when a program cannot stand for etcd in a comparison."""


class Etcd(NamedTuple):
    """A program that is known to be etcd."""

    program: Path
    version: str


class Member(NamedTuple):
    """A member that has been started, but may not serve yet."""

    system: str
    #: The URL of its etcd API. Both systems are measured through that API, with the same client.
    endpoint: str
    log_file: Path
    #: Returns the exit code, or None while the member runs.
    exit_code: Callable[[], int | None]


class Syncs:
    """Delays the syncs of a temporary member, and times those of its wal actor.

    The actors are forked from this process and share its memory, so they need no setting that could slow down a real
    member. The other actors sync whole copies of the store, which takes long even without a stall.
    """

    def __init__(self) -> None:
        self._delay_seconds, self._longest_seconds = (
            ctypes.c_double.from_buffer(mmap.mmap(-1, mmap.PAGESIZE)) for _ in range(2)
        )
        #: The wal actor syncs in several threads.
        self._lock = threading.Lock()

    @property
    def longest_seconds(self) -> float:
        """The longest time that the disk has taken, without the added delay."""
        return self._longest_seconds.value

    def delay(self, milliseconds: int) -> None:
        self._delay_seconds.value = milliseconds / 1000

    def run_actor(self, config: Config, address: Address, incarnation: int) -> int:
        """Run an actor with delayed syncs. Call this only in the actor's own process."""
        for name in ("fsync", "fdatasync"):
            sync = getattr(os, name)
            if address.role is ActorRole.WAL:
                sync = partial(self._timed, sync)
            setattr(os, name, partial(self._delayed, sync))
        return ACTORS.run(config, address, incarnation)

    def _delayed(self, sync: Callable[[int], None], descriptor: int) -> None:
        if seconds := self._delay_seconds.value:
            time.sleep(seconds)
        sync(descriptor)

    def _timed(self, sync: Callable[[int], None], descriptor: int) -> None:
        began = time.monotonic()
        sync(descriptor)
        seconds = time.monotonic() - began
        with self._lock:
            self._longest_seconds.value = max(self._longest_seconds.value, seconds)


@contextlib.contextmanager
def zetcd_member(parent: Path, syncs: Syncs) -> Iterator[Member]:
    """Run a single zetcd member with the default settings in a new directory below ``parent``."""
    with temporary_directory(_PREFIX, parent) as directory, temporary_nodes(1, directory) as nodes:
        (node,) = nodes
        node.log_file.touch()
        ACTORS.preload()
        node.start(replace(ACTORS, run=syncs.run_actor), node.log_file)

        def exit_code() -> int | None:
            node.reap()
            return node.exit_code

        yield Member("zetcd", node.config.listen_client_urls[0], node.log_file, exit_code)


@contextlib.contextmanager
def etcd_member(parent: Path, program: Path) -> Iterator[Member]:
    """Run a single etcd member with the default settings in a new directory below ``parent``."""
    with temporary_directory(_PREFIX, parent) as directory, contextlib.ExitStack() as stack:
        client_url, peer_url = (f"http://{reserve_address(stack)}" for _ in range(2))
        flags = {
            "name": "bench",
            "data-dir": directory / "data",
            "listen-client-urls": client_url,
            "advertise-client-urls": client_url,
            "listen-peer-urls": peer_url,
            "initial-advertise-peer-urls": peer_url,
            "initial-cluster": f"bench={peer_url}",
        }
        log_file = directory / "log"
        with log_file.open("wb") as log:
            process = subprocess.Popen(  # noqa: S603 - the user's etcd
                [program, *(f"--{name}={value}" for name, value in flags.items())],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=partial(die_with_parent, os.getpid()),  # noqa: PLW1509 - it takes no lock
            )
        try:
            yield Member("etcd", client_url, log_file, process.poll)
        finally:
            # The program may be a launcher that runs etcd as its child.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def longest_etcd_sync(member: Member) -> float:
    """Return a lower bound of etcd's longest sync in seconds, from its histogram, or 0 if it does not answer."""
    address = member.endpoint.removeprefix("http://")
    try:
        with contextlib.closing(
            http.client.HTTPConnection(address, timeout=_METRICS_SECONDS)
        ) as connection:
            connection.request("GET", "/metrics")
            buckets = _SYNC_BUCKET.findall(connection.getresponse().read())
    except OSError, http.client.HTTPException:
        return 0.0
    return max((float(bound) for bound, count in buckets if count != buckets[-1][1]), default=0.0)


def find_etcd(name: str) -> Etcd:
    """Look up a program as a shell would, and check that it is etcd.

    Raises:
        NotEtcd: the program is missing, is a script, does not run, is not etcd, or is zetcd under etcd's name.
    """
    if not (path := shutil.which(name)):
        raise NotEtcd(f"no program named {name!r} was found")
    program = Path(path).absolute()
    try:
        _refuse_script(program)
        output = subprocess.run(  # noqa: S603 - the user's etcd
            [program, "--version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_VERSION_SECONDS,
            check=False,
        ).stdout.decode(errors="replace")
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NotEtcd(f"{program} does not run: {error}") from error
    if re.search(r"(?m)^(Git SHA: )?zetcd", output):
        raise NotEtcd(f"{program} is zetcd, not etcd")
    if not (found := re.search(r"(?m)^etcd Version: ([\w.+-]+)", output)):
        raise NotEtcd(f"{program} does not report a version of etcd")
    return Etcd(program, found[1])


def _refuse_script(program: Path) -> None:
    """Refuse a script without running it.

    A script can add a configuration file or variables, which would make etcd open a real member's files.
    """
    with program.open("rb") as file:
        head = file.read(_HEAD_BYTES)
    if not head.startswith(b"#!"):
        return
    if re.search(rb"-m zetcd\b|\bzetcd etcd\b", head):
        raise NotEtcd(f"{program} is zetcd, not etcd")
    raise NotEtcd(f"{program} is a script, which could give etcd a real member's settings")
