"""Scans ``/proc`` for clients that connect to the local etcd directly instead of through the standby.

After a cutover, the fence blocks writes from these clients, but etcd would continue to serve their reads and renew
their leases.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import sys
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

_ESTABLISHED: Final = "01"
_LISTENING: Final = "0A"


class _Socket(NamedTuple):
    host: ipaddress.IPv4Address | ipaddress.IPv6Address
    port: int
    remote_host: ipaddress.IPv4Address | ipaddress.IPv6Address
    remote_port: int
    state: str
    uid: int
    inode: str


class _Owners(NamedTuple):
    #: Maps each socket inode to the pid of its owner. Only root can inspect other users' processes.
    pids: dict[str, int]
    #: The pids that own etcd's listening sockets. None represents a process that the current user cannot inspect.
    etcd_pids: set[int | None]
    etcd_uids: set[int]
    member_uid: int


def bypasses(port: int, member_uid: int, advertised: Collection[int]) -> Iterator[str]:
    """Yield a message for each way that clients can bypass the standby and reach etcd on ``port``.

    Existing direct connections are also reported. Each message includes a suggested fix.

    ``advertised`` contains etcd's original client ports. etcd may still be listening on one of them, using an address
    that the standby has not taken over.
    """
    sockets = list(_sockets())
    listening = [each for each in sockets if each.state == _LISTENING]
    listeners = [each for each in listening if each.port == port]
    former = [each for each in listening if each.port in advertised and each.port != port]
    clients = [
        each
        for each in sockets
        if each.state == _ESTABLISHED and each.remote_port == port and each.remote_host.is_loopback
    ]
    pids = _owners({each.inode for each in listeners + clients + former})
    owners = _Owners(
        pids, {pids.get(e.inode) for e in listeners}, {e.uid for e in listeners}, member_uid
    )
    yield from _public_listeners(listeners)
    yield from _kept_ports(former, owners)
    yield from _direct_clients(clients, owners, port)


def _public_listeners(listeners: Iterable[_Socket]) -> Iterator[str]:
    for each in listeners:
        if not each.host.is_loopback:
            yield (
                f"etcd is listening on {each.host} port {each.port}, so other machines can bypass the standby. "
                "Restart etcd with only a loopback address in --listen-client-urls."
            )


def _kept_ports(former: Iterable[_Socket], owners: _Owners) -> Iterator[str]:
    for each in former:
        pid = owners.pids.get(each.inode)
        is_etcds_user = each.uid in owners.etcd_uids - {owners.member_uid}
        if pid in owners.etcd_pids and (pid is not None or is_etcds_user):
            yield (
                f"etcd is also listening on {each.host} port {each.port}, so clients can bypass the standby. "
                "Remove that URL from etcd's --listen-client-urls and add it to this member's client URLs."
            )


def _direct_clients(clients: Iterable[_Socket], owners: _Owners, port: int) -> Iterator[str]:
    found = set()
    for each in clients:
        pid = owners.pids.get(each.inode)
        if pid is None and each.uid not in {owners.member_uid, *owners.etcd_uids}:
            found.add(f"a process owned by user {each.uid}")
        # Ignore etcd's own connections: its JSON gateway connects to the client port.
        elif pid is not None and pid not in owners.etcd_pids and (name := _foreign_name(pid)):
            found.add(f"{name} (pid {pid})")
    for client in sorted(found):
        yield (
            f"{client} is connected directly to etcd on port {port}, bypassing the standby. Configure that "
            "client to use one of etcd's advertised URLs."
        )


def _sockets() -> Iterator[_Socket]:
    for table in ("tcp", "tcp6"):
        with contextlib.suppress(FileNotFoundError):
            for line in Path("/proc/net", table).read_text().splitlines()[1:]:
                _, local, remote, state, _, _, _, uid, _, inode, *_ = line.split()
                yield _Socket(*_address(local), *_address(remote), state, int(uid), inode)


def _address(text: str) -> tuple[ipaddress.IPv4Address | ipaddress.IPv6Address, int]:
    host, _, port = text.partition(":")
    words = [int(host[at : at + 8], 16).to_bytes(4, sys.byteorder) for at in range(0, len(host), 8)]
    address = ipaddress.ip_address(b"".join(words))
    return getattr(address, "ipv4_mapped", None) or address, int(port, 16)


def _owners(inodes: set[str]) -> dict[str, int]:
    """Map each socket inode to its owner's pid, skipping processes that the current user cannot inspect."""
    links = {f"socket:[{each}]": each for each in inodes}
    owners = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError), os.scandir(process / "fd") as descriptors:
            for each in descriptors:
                with contextlib.suppress(OSError, KeyError):
                    owners[links[str(Path(each.path).readlink())]] = int(process.name)
    return owners


def _foreign_name(pid: int) -> str:
    """Return the name of a process that is not part of zetcd.

    Return an empty string if the process has exited, or if it is a member, a replicator or a standby command.
    """
    try:
        name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
        arguments = Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return ""
    is_ours = name.startswith("zetcd:") or b"zetcd\0standby\0" in arguments
    return "" if is_ours or pid == os.getpid() else name
