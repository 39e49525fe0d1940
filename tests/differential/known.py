"""The accepted differences from etcd and their reasons. A run fails unless it encounters all of them.

A difference is only acceptable if it is intentional or if no client can depend on it. Those that these requests do not
provoke, such as the headers of a long catch-up, are listed in docs/reference/etcd-compatibility.md.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass
from typing import NamedTuple

from google.protobuf.message import Message

from tests.differential.comparison import parts
from tests.differential.peer import Answer
from tests.differential.siblings import deletes_what_a_sibling_puts
from tests.differential.steps import Call, Create, Dialogue, RawCall, Step, StreamedRange
from zetcd.gateway.etcd.proto import rpc_pb2 as pb


class Met(NamedTuple):
    """A test step and the differing responses from zetcd and etcd."""

    step: Step
    ours: Answer
    theirs: Answer


@dataclass(frozen=True)
class Known:
    """A known difference between zetcd and etcd."""

    name: str
    reason: str
    explains: Callable[[Met], bool]


def _malformed(met: Met) -> bool:
    prefix = "grpc: error unmarshalling request: "
    return (
        isinstance(met.step, RawCall)
        and (met.ours.code, met.theirs.code) == ("INTERNAL", "INTERNAL")
        and met.ours.text.startswith(prefix)
        and met.theirs.text.startswith(prefix)
    )


def _is_equal_after(met: Met, change: Callable[[Message], None]) -> bool:
    """Return whether the responses match after applying ``change`` to every part of zetcd's response."""
    ours = deepcopy(met.ours)
    for message in ours.messages:
        for part in parts(message):
            change(part)
    return ours == met.theirs


def _version(met: Met) -> bool:
    def name_the_next(part: Message) -> None:
        if isinstance(part, (pb.StatusResponse, pb.DowngradeResponse)):
            part.version = part.version.replace("3.6", "3.7")
        if isinstance(part, pb.StatusResponse):
            part.storageVersion = part.storageVersion.replace("3.6", "3.7")

    return _is_equal_after(met, name_the_next)


def _leases_of_keys_only(met: Met) -> bool:
    ours = deepcopy(met.ours)
    for mine, theirs in zip(_ranges(ours), _ranges(met.theirs), strict=False):
        if not any(kv.value or kv.lease for kv in theirs.kvs):
            for kv in mine.kvs:
                kv.lease = 0
    return "keys_only: true" in str(met.step) and ours == met.theirs


def _ranges(answer: Answer) -> list[pb.RangeResponse]:
    found = [part for message in answer.messages for part in parts(message)]
    return [part for part in found if isinstance(part, pb.RangeResponse)]


def _unstreamed(met: Met) -> bool:
    return (
        isinstance(met.step, StreamedRange) and met.ours.code == met.theirs.code == "UNIMPLEMENTED"
    )


def _enum(met: Met) -> bool:
    return (
        met.ours.text.startswith("zetcd: invalid argument: ")
        and ", but must be one of [" in met.ours.text
    )


def _downgrade(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.DowngradeRequest)
        and met.step.request.version.startswith("3.6")
        and met.ours.text == "etcdserver: invalid downgrade target version"
        and met.theirs.code == "OK"
    )


def _watch_id(met: Met) -> bool:
    return isinstance(met.step, Dialogue) and any(
        isinstance(action, Create) and action.request.watch_id == -1 for action in met.step.actions
    )


def _compact_nothing(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.CompactionRequest)
        and met.step.request.revision == 0
        and met.ours.text == "etcdserver: mvcc: required revision has been compacted"
    )


def _negative_hash(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.HashKVRequest)
        and met.step.request.revision < 0
        and met.ours.code == met.theirs.code == "OK"
    )


def _kept_hash(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.HashKVRequest)
        and met.theirs.code == "OK"
        and any(
            isinstance(each, pb.HashKVResponse) and each.compact_revision < each.hash_revision
            for each in met.theirs.messages
        )
    )


def _to_the_end(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.TxnRequest)
        and any(each.request_delete_range.range_end == b"\0" for each in met.step.request.success)
        and met.ours.text == "etcdserver: duplicate key given in txn request"
    )


def _later_sibling(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.TxnRequest)
        and met.ours.text == "etcdserver: duplicate key given in txn request"
        and met.theirs.code == "OK"
        and any(
            map(deletes_what_a_sibling_puts, (met.step.request.success, met.step.request.failure))
        )
    )


def _two_mistakes(met: Met) -> bool:
    return (
        isinstance(met.step, Call)
        and isinstance(met.step.request, pb.TxnRequest)
        and met.ours.code == met.theirs.code == "INVALID_ARGUMENT"
        and met.ours.text in ("etcdserver: key not found", "etcdserver: invalid sort option")
    )


KNOWN: tuple[Known, ...] = (
    Known(
        "words for a message that is not protobuf",
        "the code and the beginning are those of grpc-go; what follows are each library's own words",
        _malformed,
    ),
    Known(
        "words for a RangeStream with an order or a filter",
        "the code is the same; zetcd says which call serves the request",
        _unstreamed,
    ),
    Known(
        "version",
        "zetcd names 3.6: its snapshots have that format, and released programs may compare the number",
        _version,
    ),
    Known(
        "leases in a range of keys only",
        "zetcd answers with them, as etcd 3.6 does; 3.7 reads only its index, which has none",
        _leases_of_keys_only,
    ),
    Known(
        "numbers that name nothing in an enum",
        "zetcd says which field is wrong; etcd takes them for whatever its code comes to",
        _enum,
    ),
    Known(
        "downgrade to the release before",
        "the target of a downgrade is a release of zetcd, not of etcd",
        _downgrade,
    ),
    Known(
        "watch id -1",
        "it stands for no watcher in answers, so zetcd refuses it as an id; etcd takes it",
        _watch_id,
    ),
    Known(
        "compaction of revision 0 in a new store",
        "etcd's compacted revision begins with -1, so that this succeeds once and does nothing",
        _compact_nothing,
    ),
    Known(
        "put and delete of everything from a key on in one transaction",
        "zetcd refuses it as it refuses any put of a key that is deleted; etcd reads the end of such a"
        " range as a key and sees no overlap",
        _to_the_end,
    ),
    Known(
        "put in a nested transaction, and a delete of it in a nested one behind that",
        "zetcd refuses it in either order, since one key would change twice at one revision; etcd refuses"
        " it only if the delete comes first",
        _later_sibling,
    ),
    Known(
        "which of two mistakes in one transaction is named",
        "zetcd looks for operations without content and for wrong orders before everything else, etcd"
        " names what comes first; both refuse the transaction",
        _two_mistakes,
    ),
    Known(
        "HashKV at a negative revision",
        "zetcd takes it for the current one and says so; etcd gives the negative number back",
        _negative_hash,
    ),
    Known(
        "HashKV at a compacted revision",
        "etcd answers from the ten hashes it kept of compactions, with what was compacted before",
        _kept_hash,
    ),
)
