"""The ``make-mirror`` command, which copies keys to another cluster and then keeps them up to date."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final, TypedDict, Unpack

import click
from msgspec.structs import replace

from zetcd.client import Client, Watch, WatchCompacted
from zetcd.client.requests import delete, prefix_range, put, watch_request
from zetcd.commands.zetcdctl.cli import Cli, Flags, command, emit, number, raw_bytes
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments, warn
from zetcd.commands.zetcdctl.signals import Stopped, stoppable
from zetcd.commands.zetcdctl.twin_leases import TwinLeases
from zetcd.common.go_text import quote
from zetcd.common.scalars import LeaseID, Revision
from zetcd.errors import LeaseNotFound, PermissionDenied
from zetcd.messages.kv import DeleteRangeRequest, Event, EventType, KeyValue, PutRequest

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
    merge: bool
    no_leases: bool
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
    #: None if keys are copied without their leases.
    twins: TwinLeases | None
    copied: int = 0
    #: The first revision that has yet to be mirrored, or 0 while the existing keys are copied.
    next_revision: Revision = 0
    #: The keys in the destination that are attached to a twin.
    leased: set[bytes] = field(default_factory=set)
    _report_at: float = field(default_factory=lambda: time.monotonic() + _REPORT_SECONDS)

    def refuse_filled_target(self) -> None:
        """Refuse a destination that has keys, because a copy would not remove those that the source has deleted."""
        key, range_end = prefix_range(self.new_prefix)
        try:
            found = self.target.get(key, range_end=range_end, limit=1, keys_only=True).kvs
        except PermissionDenied:
            problem = "the destination's user may not check it for existing keys"
        else:
            if not found:
                return
            problem = f"the destination already has keys, such as {quote(found[0].key)}"
        raise CtlError(
            f"{problem}. Any that the source has deleted would stay. To resume a mirror, add the --rev that it printed "
            "when it stopped. If it printed none, its first copy was incomplete: delete the destination's keys and "
            "start again. To copy over the existing keys, add --merge"
        )

    def copy_keys(self, is_wanted: Callable[[KeyValue], bool] = lambda _: True) -> Revision:
        """Copy the existing keys and return the revision at which they were read."""
        key, range_end = prefix_range(self.prefix)
        revision, has_more = 0, True
        while has_more:
            page = self.source.get(key, range_end=range_end, revision=revision, limit=_PAGE_KEYS)
            revision = revision or page.header.revision
            changes = map(self._put, filter(is_wanted, page.kvs))
            for batch in batches(changes, self.operations_max, _BATCH_BYTES):
                self._write(batch)
            self._tend()
            has_more = page.more
            if has_more:
                key = page.kvs[-1].key + b"\0"
        return revision

    def copy_leased_keys(self, before: Revision, leases: set[LeaseID] | None = None) -> None:
        """Copy the keys of ``leases``, or of all leases, again. The watch brings the changes since ``before``."""

        def is_wanted(each: KeyValue) -> bool:
            is_leased = each.lease != 0 if leases is None else each.lease in leases
            return is_leased and each.mod_revision < before

        if self.twins is not None:
            self.copy_keys(is_wanted)

    def follow(self, start: Revision) -> None:
        """Mirror changes one revision at a time, beginning at ``start``, until an error occurs."""
        key, range_end = prefix_range(self.prefix)
        request = watch_request(key, range_end=range_end, start_revision=start)
        self.next_revision = start
        with self.source.open_watch(request) as watch:
            while True:
                self._replace_lapsed(self.next_revision)
                events = self._next_events(watch)
                self._tend()
                if self.twins:
                    # One round trip for each new lease would let the mirror fall behind on a long link.
                    self.twins.of({each.kv.lease for each in events} - {0})
                for revision, together in groupby(events, lambda event: event.kv.mod_revision):
                    self._replace_lapsed(self.next_revision)
                    for batch in batches(map(self._change, together), self.operations_max):
                        self._write(batch)
                    self.next_revision = revision + 1

    def _next_events(self, watch: Watch) -> list[Event]:
        """Wait for events until other work is due, and return about a page of those that have arrived."""
        wake_at = min(self._report_at, self.twins.due_at if self.twins else math.inf)
        events: list[Event] = []
        seconds = max(0.0, wake_at - time.monotonic())
        while len(events) < _PAGE_KEYS and (response := watch.next(seconds)):
            events += response.events
            seconds = 0.0
        return events

    def _replace_lapsed(self, before: Revision) -> None:
        if self.twins and self.twins.lapsed:
            lapsed, self.twins.lapsed = self.twins.lapsed, set()
            self.copy_leased_keys(before, lapsed)

    def _change(self, event: Event) -> Change:
        is_deleted = event.type is EventType.DELETE
        return delete(self._renamed(event.kv.key)) if is_deleted else self._put(event.kv)

    def _put(self, pair: KeyValue) -> PutRequest:
        """Return the write for a key, which still names the lease in the source."""
        return put(self._renamed(pair.key), pair.value, lease=pair.lease if self.twins else 0)

    def _renamed(self, key: bytes) -> bytes:
        return self.new_prefix + key[len(self.prefix) :]

    def _write(self, batch: list[Change]) -> None:
        leases = set(map(_lease_of, batch)) - {0}
        try:
            self._commit(batch, leases)
        except LeaseNotFound:
            assert self.twins is not None
            self.twins.renew(leases)
            self._commit(batch, leases)
        for each in batch:
            (self.leased.add if _lease_of(each) else self.leased.discard)(each.key)
        self.copied += len(batch)
        self._tend()

    def _commit(self, batch: list[Change], leases: set[LeaseID]) -> None:
        if self.twins and leases:
            ids = self.twins.of(leases)
            batch = [replace(x, lease=ids[_lease_of(x)]) if _lease_of(x) else x for x in batch]
        self.target.txn().then(*batch).commit()

    def _tend(self) -> None:
        if self.twins:
            self.twins.renew_when_due()
        self._report_when_due()

    def _report_when_due(self) -> None:
        if time.monotonic() >= self._report_at:
            self._report_at = time.monotonic() + _REPORT_SECONDS
            emit(b"%d\n" % self.copied)


def _lease_of(change: Change) -> LeaseID:
    return change.lease if isinstance(change, PutRequest) else 0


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
    help="start mirroring at this revision, and copy only the leased keys first",
)
@click.option(
    "--merge",
    is_flag=True,
    help="copy into a destination that has keys, and keep those that the source lacks",
)
@click.option("--no-leases", is_flag=True, help="copy leased keys as permanent keys")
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
def make_mirror(cli: Cli, destination: tuple[str, ...], **flags: Unpack[MirrorFlags]) -> int:
    """Mirror keys to the cluster at DESTINATION.

    The command copies all existing keys, and then continues to copy changes until interrupted. It refuses a
    destination that has keys below the prefix, unless you pass --rev or --merge.

    Each lease gets a twin in the destination, which the command renews. Leased keys therefore expire there after it
    stops. Revisions and users are not copied.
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
    # Two sites often advertise the same URLs, so following could lead either client to the wrong one.
    cli.flags.follow_members = bool(cli.flags.follow_members)
    given = {"endpoints"} | (cli.given & {"dial_timeout", "command_timeout"})
    target = Cli(
        _flags_of_target(cli.flags, destination[0], flags), given, profile={}, is_long_running=True
    )
    with closing(target), suppress(Stopped), stoppable():
        twins = None if flags["no_leases"] else TwinLeases(cli.client, target.client)
        new_prefix = flags["dest_prefix"] or kept
        mirror = Mirror(cli.client, target.client, prefix, new_prefix, flags["max_txn_ops"], twins)
        _run(mirror, flags["rev"], merges=flags["merge"])
    return Exit.INTERRUPTED


def _run(mirror: Mirror, start: Revision, *, merges: bool) -> None:
    try:
        # Like etcdctl, copy all existing keys first unless --rev is greater than 1.
        if start > 1:
            mirror.copy_leased_keys(start)
        else:
            if not merges:
                mirror.refuse_filled_target()
            start = mirror.copy_keys() + 1
        mirror.follow(start)
    except WatchCompacted as error:
        mirror.next_revision = 0
        raise CtlError(
            f"{error}. Mirror again without --rev, into an empty destination or with --merge"
        ) from error
    finally:
        if mirror.leased:
            warn(
                f"leased keys that will now expire in the destination: {len(mirror.leased)}. "
                "To make them permanent, mirror again with --no-leases --merge, and without --rev."
            )
        if mirror.next_revision:
            warn(f"the mirror has stopped. To resume it, add --rev {mirror.next_revision}.")


def _flags_of_target(own: Flags, endpoint: str, flags: MirrorFlags) -> Flags:
    return Flags(
        endpoints=endpoint,
        follow_members=own.follow_members,
        dial_timeout=own.dial_timeout,
        command_timeout=own.command_timeout,
        insecure_transport=flags["dest_insecure_transport"],
        cert=flags["dest_cert"],
        key=flags["dest_key"],
        cacert=flags["dest_cacert"],
        user=flags["dest_user"],
        password=flags["dest_password"],
    )
