"""Checks whether a machine is suitable for running a member.

The checks cover the machine's name, ports, clock, memory, disk space and disk sync latency.
"""

from __future__ import annotations

import ctypes
import ipaddress
import shutil
import socket
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path
from typing import Final, NamedTuple

import psutil

from zetcd.common.name_lookup import look_up, socket_address
from zetcd.common.units import binary_size_text
from zetcd.config import Config
from zetcd.config.sections import GIB, MIB
from zetcd.config.urls import HostPort, is_unix_socket, parse_url
from zetcd.errors import ExitCode
from zetcd.runtime.files.sync_latency import median_sync_seconds
from zetcd.setup.member_config import member_address_of
from zetcd.setup.report import SetupError, print_line

#: The minimum memory required by an empty member and its archiver. The same minimum applies to disk space.
_BYTES_MIN: Final = 400 * MIB
#: A member's peak disk usage, as a multiple of its storage quota.
_DISK_QUOTA_FACTOR: Final = 7
#: The memory required to keep the store in RAM, as a multiple of the store's size. With less memory, the store is kept
#: on disk.
_MEMORY_QUOTAS: Final = 3
_SYNC_SECONDS_GOOD: Final = 0.01
_CLOCK_SECONDS_GOOD: Final = 5
_CLOCK_SECONDS_MAX: Final = 60
#: The value that adjtimex(2) returns when the clock is not synchronized, and the size of the buffer allocated for
#: ``struct timex``.
_TIME_ERROR, _TIMEX_BYTES = 5, 512


class Grade(StrEnum):
    """The result of one check."""

    OK = "ok"
    WARNING = "warning"
    FAILED = "FAILED"


class Measurements(NamedTuple):
    """The measurements used to decide whether a machine can run a member."""

    #: The ports that the member cannot listen on, each with the reason.
    unusable_ports: tuple[str, ...]
    is_clock_synchronised: bool
    #: How far this machine's clock is ahead of the cluster's, in seconds.
    clock_offset: float
    memory_bytes: int
    free_bytes: int
    sync_seconds: float


def check_machine(config: Config, clock_offset: float = 0.0, port_flag: str = "--port") -> None:
    """Run all checks and print their results. Raise `SetupError` if any check fails."""
    print_line("Checking this machine:")
    failed = []
    for topic, grade, text in assess(config, _measure(config, clock_offset), port_flag):
        print_line(f"  {grade:8}{topic:7}{text}")
        failed += [text] if grade is Grade.FAILED else []
    if failed:
        raise SetupError(f"this machine cannot run a member: {'; '.join(failed)}", ExitCode.CONFIG)


def assess(
    config: Config, found: Measurements, port_flag: str = "--port"
) -> Iterator[tuple[str, Grade, str]]:
    """Yield a topic, grade and message for each check."""
    place, quota = member_address_of(config), config.quota_bytes() or 0
    if HostPort(place.address, 0).is_loopback:
        yield (
            "name",
            Grade.WARNING,
            (
                f"{place.name} at {place.address} (a loopback address, so other machines will not be able to join)"
            ),
        )
    else:
        yield "name", Grade.OK, f"{place.name} at {place.address}"
    if found.unusable_ports:
        causes = ", ".join(found.unusable_ports)
        yield (
            "ports",
            Grade.FAILED,
            f"cannot listen on {causes}; free the port or choose another with {port_flag}",
        )
    else:
        yield "ports", Grade.OK, f"{', '.join(str(e.port) for e in _listeners(config))} are free"
    yield "clock", *_assess_clock(found)
    yield "memory", *_assess_size(found.memory_bytes, "of memory", _MEMORY_QUOTAS * quota + GIB)
    yield "room", *_assess_size(found.free_bytes, "of free disk space", _DISK_QUOTA_FACTOR * quota)
    sync = f"sync latency is {found.sync_seconds * 1000:.1f} ms"
    if found.sync_seconds > _SYNC_SECONDS_GOOD:
        yield (
            "disk",
            Grade.WARNING,
            f"{sync}, which will slow down writes; on an SSD, a sync should take less than 10 ms",
        )
    else:
        yield "disk", Grade.OK, sync


def _assess_clock(found: Measurements) -> tuple[Grade, str]:
    seconds, side = abs(found.clock_offset), "ahead of" if found.clock_offset > 0 else "behind"
    if seconds > _CLOCK_SECONDS_GOOD:
        text = (
            f"this machine's clock is {seconds:.0f} s {side} the cluster's clock (the maximum allowed difference "
            f"is {_CLOCK_SECONDS_MAX} s)"
        )
        return Grade.FAILED if seconds > _CLOCK_SECONDS_MAX else Grade.WARNING, text
    if not found.is_clock_synchronised:
        return Grade.WARNING, "the clock is not synchronized; enable chrony or systemd-timesyncd"
    return Grade.OK, "the clock is synchronized"


def _assess_size(present: int, what: str, wanted: int) -> tuple[Grade, str]:
    text = f"{binary_size_text(present)} {what}"
    if present < _BYTES_MIN:
        return (
            Grade.FAILED,
            f"{text}, but a member requires at least {binary_size_text(_BYTES_MIN)}",
        )
    if present < wanted:
        return (
            Grade.WARNING,
            f"{text}; up to {binary_size_text(wanted)} may be needed if the store reaches its quota",
        )
    return Grade.OK, text


def _measure(config: Config, clock_offset: float) -> Measurements:
    causes = ((each, why_unusable(*each)) for each in _listeners(config))
    clock_state = ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES))
    return Measurements(
        unusable_ports=tuple(f"port {each.port} ({cause})" for each, cause in causes if cause),
        is_clock_synchronised=0 <= clock_state < _TIME_ERROR,
        clock_offset=clock_offset,
        memory_bytes=psutil.virtual_memory().total,
        free_bytes=shutil.disk_usage(_nearest(Path(config.data_dir))).free,
        sync_seconds=median_sync_seconds(_nearest(Path(config.wal_dir))),
    )


def _listeners(config: Config) -> list[HostPort]:
    urls = config.listen_client_urls + config.listen_peer_urls
    urls += config.listen_metrics_urls
    urls += config.listen_native_client_urls if config.gateway.native_processes else ()
    return [parse_url(url, ("http", "https", "tcp")) for url in urls if not is_unix_socket(url)]


def why_unusable(host: str, port: int) -> str:
    """Return the reason why an address cannot be bound, or an empty string if it is available."""
    try:
        family, address = socket_address(host, port)
        with socket.socket(family) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(address)
    except OSError as error:
        return str(error.strerror)
    return ""


def _nearest(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if each.is_dir())


def own_address(host: str) -> str:
    """Return the local IP address that ``host`` resolves to, or raise `SetupError` if there is none."""
    try:
        found = look_up(host) if host.isascii() else ()
    except OSError:
        found = ()
    own = [e for e in found if not HostPort(e, 0).is_any_host and not why_unusable(e, 0)]
    if not own:
        cause = "does not belong to this machine" if found else "cannot be resolved"
        choices = ", ".join(_interfaces()) or "127.0.0.1"
        text = f"--address {host!r} {cause}. Available addresses: {choices}"
        raise SetupError(text, ExitCode.USAGE)
    if HostPort(own[0], 0).is_loopback and not HostPort(host, 0).is_loopback:
        # Debian resolves the local host name to 127.0.1.1, but other machines resolve it to a different address, so use
        # an interface address instead.
        return next(iter(_interfaces()), own[0])
    return own[0]


def default_address() -> str:
    """Return the default value for ``--address``.

    This is the machine's host name if that resolves to one of its network interfaces. Otherwise, it is the machine's IP
    address, provided that there is only one.
    """
    name, addresses = socket.gethostname().lower(), _interfaces()
    try:
        is_known = any(each in addresses for each in look_up(name))
    except OSError:
        is_known = False
    if is_known:
        return name
    choices = [each for each in addresses if ":" not in each] or addresses or ["127.0.0.1"]
    if len(choices) > 1:
        text = (
            f"this machine has multiple addresses ({', '.join(choices)}); choose one with --address"
        )
        raise SetupError(text, ExitCode.USAGE)
    return choices[0]


def _interfaces() -> list[str]:
    """Return the local IP addresses that other machines might be able to reach, with IPv4 addresses first."""
    entries = [each for entries in psutil.net_if_addrs().values() for each in entries]
    families = (socket.AF_INET, socket.AF_INET6)
    found = (ipaddress.ip_address(e.address) for f in families for e in entries if e.family == f)
    return [str(each) for each in found if not (each.is_loopback or each.is_link_local)]
