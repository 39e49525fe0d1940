"""The ``make-mirror`` command, which copies keys to another cluster and then keeps them up to date."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final, TypedDict, Unpack

import click

from zetcd.client import Client
from zetcd.client.requests import delete, prefix_range, put, watch_request
from zetcd.commands.zetcdctl.cli import Cli, Flags, command, emit, number, raw_bytes
from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.common.scalars import Revision
from zetcd.messages.kv import DeleteRangeRequest, Event, EventType, PutRequest

#: The number of keys to read per request.
_PAGE_KEYS: Final = 1_000
#: The maximum transaction size during the initial copy, chosen to stay below the destination's ``max-request-bytes``. A
#: single large value may exceed this limit.
_BATCH_BYTES: Final = 1024 * 1024
#: How often to print the number of changes copied so far.
_REPORT_SECONDS: Final = 30.0

Change = PutRequest | DeleteRangeRequest


class MirrorFlags(TypedDict):
    """The command-line options for ``make-mirror``."""

    prefix: bytes
    dest_prefix: bytes
    no_dest_prefix: bool
    rev: int
    max_txn_ops: int
    dest_cert: str
    dest_key: str
    dest_cacert: str
    dest_insecure_transport: bool
    dest_user: str
    dest_password: str


@dataclass(slots=True)
class Mirror:
    """Copies the keys under ``prefix``, replacing that prefix with ``new_prefix``."""

    source: Client
    target: Client
    prefix: bytes
    new_prefix: bytes
    operations_max: int
    copied: int = 0
    _report_at: float = field(default_factory=lambda: time.monotonic() + _REPORT_SECONDS)

    def copy_keys(self) -> Revision:
        """Copy the existing keys and return the revision at which they were read."""
        key, range_end = prefix_range(self.prefix)
        revision, has_more = 0, True
        while has_more:
            page = self.source.get(key, range_end=range_end, revision=revision, limit=_PAGE_KEYS)
            revision = revision or page.header.revision
            changes = (put(self._renamed(each.key), each.value) for each in page.kvs)
            for batch in batches(changes, self.operations_max, _BATCH_BYTES):
                self._write(batch)
            has_more = page.more
            if has_more:
                key = page.kvs[-1].key + b"\0"
        return revision

    def follow(self, start: Revision) -> None:
        """Mirror changes one revision at a time, beginning at ``start``, until an error occurs."""
        key, range_end = prefix_range(self.prefix)
        request = watch_request(key, range_end=range_end, start_revision=start)
        with self.source.open_watch(request) as watch:
            while True:
                response = watch.next(max(0.0, self._report_at - time.monotonic()))
                self._report_when_due()
                events = response.events if response else ()
                for _, together in groupby(events, lambda event: event.kv.mod_revision):
                    for batch in batches(map(self._change, together), self.operations_max):
                        self._write(batch)

    def _change(self, event: Event) -> Change:
        key = self._renamed(event.kv.key)
        return delete(key) if event.type is EventType.DELETE else put(key, event.kv.value)

    def _renamed(self, key: bytes) -> bytes:
        return self.new_prefix + key[len(self.prefix) :]

    def _write(self, batch: list[Change]) -> None:
        self.target.txn().then(*batch).commit()
        self.copied += len(batch)
        self._report_when_due()

    def _report_when_due(self) -> None:
        if time.monotonic() >= self._report_at:
            self._report_at = time.monotonic() + _REPORT_SECONDS
            emit(b"%d\n" % self.copied)


def batches(
    changes: Iterable[Change], count_max: int, bytes_max: float = float("inf")
) -> Iterator[list[Change]]:
    """Split the changes into batches that fit a transaction's operation count and size limits."""
    batch: list[Change] = []
    size = 0
    for change in changes:
        added = len(change.key) + (len(change.value) if isinstance(change, PutRequest) else 0)
        if batch and (len(batch) >= count_max or size + added > bytes_max):
            yield batch
            batch, size = [], 0
        batch.append(change)
        size += added
    if batch:
        yield batch


@command("make-mirror", short_help="Mirrors keys to a destination cluster")
@click.argument("destination", nargs=-1)
@click.option("--prefix", type=raw_bytes, default=b"", help="mirror only the keys with this prefix")
@click.option(
    "--dest-prefix",
    type=raw_bytes,
    default=b"",
    help="prefix to use in place of --prefix in the destination cluster",
)
@click.option(
    "--no-dest-prefix",
    is_flag=True,
    help="strip the prefix from keys written to the destination cluster",
)
@click.option(
    "--rev",
    type=number,
    default=0,
    help="start mirroring at this revision, without copying the existing keys first",
)
@click.option(
    "--max-txn-ops", type=number, default=128, help="maximum number of operations per transaction"
)
@click.option("--dest-cert", default="", help="client certificate file for the destination cluster")
@click.option("--dest-key", default="", help="private key file for --dest-cert")
@click.option(
    "--dest-cacert",
    default="",
    help="CA bundle used to verify the destination cluster's certificates",
)
@click.option("--dest-insecure-transport/--no-dest-insecure-transport", default=True, hidden=True)
@click.option(
    "--dest-user",
    default="",
    help="username[:password] for authenticating to the destination cluster",
)
@click.option("--dest-password", default="", help="password for --dest-user")
@click.pass_obj
def make_mirror(cli: Cli, destination: tuple[str, ...], **flags: Unpack[MirrorFlags]) -> None:
    """Mirror keys to the cluster at DESTINATION.

    The command copies all existing keys, and then continues to copy changes until interrupted.

    Leases, revisions and users are not copied.
    """
    cli.check()
    if len(destination) != 1:
        raise bad_arguments("make-mirror takes one destination argument")
    if flags["max_txn_ops"] < 1:
        raise bad_arguments("--max-txn-ops must be at least 1")
    if flags["dest_prefix"] and flags["no_dest_prefix"]:
        raise bad_arguments(
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one"
        )
    prefix = flags["prefix"]
    kept = b"" if flags["no_dest_prefix"] else prefix
    target = Cli(_flags_of_target(cli.flags, destination[0], flags), {"endpoints"}, profile={})
    try:
        mirror = Mirror(
            cli.client, target.client, prefix, flags["dest_prefix"] or kept, flags["max_txn_ops"]
        )
        # Like etcdctl, copy the existing keys first unless --rev is greater than 1.
        start = flags["rev"] if flags["rev"] > 1 else mirror.copy_keys() + 1
        mirror.follow(start)
    finally:
        target.close()


def _flags_of_target(own: Flags, endpoint: str, flags: MirrorFlags) -> Flags:
    return Flags(
        endpoints=endpoint,
        dial_timeout=own.dial_timeout,
        command_timeout=own.command_timeout,
        insecure_transport=flags["dest_insecure_transport"],
        cert=flags["dest_cert"],
        key=flags["dest_key"],
        cacert=flags["dest_cacert"],
        user=flags["dest_user"],
        password=flags["dest_password"],
    )
