"""Normalizes responses for comparison by masking values that differ: ids, terms, sizes and member names."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator

from google.protobuf import text_format
from google.protobuf.message import Message

from tests.differential.peer import Answer, Peer
from tests.differential.steps import Call, Create, Dialogue, Ignored, Step
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

#: How many seconds may pass between granting a lease and querying its TTL in a slow test run.
_TTL_SLACK = 600
#: Go uses a stable insertion sort for up to this many elements. For longer lists, the order of equal elements is
#: unpredictable.
_STABLE_SORT_MAX = 12
#: Two responses with at most this many lines in total are shown in full rather than as a diff.
_SHOWN_WHOLE_MAX = 12


def comparable(answer: Answer, peer: Peer) -> Answer:
    """Return a copy of a response with store-specific values masked."""
    messages = [
        _comparable(message, request, peer)
        for message, request in zip(answer.messages, answer.requests, strict=True)
    ]
    events = {
        watcher: [_comparable(event, None, peer) for event in events]
        for watcher, events in answer.events.items()
    }
    return Answer(answer.code, answer.text, messages, [], events, answer.complaints)


def describe(ours: Answer, theirs: Answer) -> str:
    """Format two responses in full if they are short, and as a diff otherwise."""
    mine, others = _lines(ours), _lines(theirs)
    if len(mine) + len(others) > _SHOWN_WHOLE_MAX:
        lines = list(difflib.unified_diff(others, mine, "etcd", "zetcd", lineterm="", n=2))
        return "\n".join(lines)
    return "\n".join(("zetcd:", *mine, "etcd:", *others))


def _lines(answer: Answer) -> list[str]:
    lines = [f"{answer.code} {answer.text}"]
    lines += [f"  {type(each).__name__} {_short(each)}" for each in answer.messages]
    for watcher, events in sorted(answer.events.items()):
        lines += [f"  watcher {watcher}: {_short(event)}" for event in events]
    return lines + [f"  ! {each}" for each in answer.complaints]


def describe_step(step: Step) -> str:
    """Format a step as a few lines of text."""
    if isinstance(step, Call):
        metadata = f" {step.metadata}" if step.metadata else ""
        return f"{step.method}{metadata} {_short(step.request)}"
    if not isinstance(step, Dialogue):
        return str(step)
    lines = [f"dialogue {step.metadata or ''}"]
    for action in step.actions:
        if isinstance(action, Call):
            lines.append(f"  {describe_step(action)}")
        elif isinstance(action, (Create, Ignored)):
            lines.append(f"  {type(action).__name__} {_short(action.request)}")
        else:
            lines.append(f"  {action}")
    return "\n".join(lines)


def _short(message: Message) -> str:
    text = text_format.MessageToString(message, as_one_line=True)
    # Abbreviate long values, which are either a repeated character or random bytes.
    text = re.sub(r"((?:\\[0-9]{3}|.)(?:\\[0-9]{3}|[^\\ ])?)\1{50,}", r"\1…", text)
    return text if len(text) < 1500 else f"{text[:1000]} … ({len(text)} characters)"


def _comparable[M: Message](message: M, request: Message | None, peer: Peer) -> M:
    copy = type(message)()
    copy.CopyFrom(message)
    _mask(copy, peer)
    _mask_for(request, copy)
    return copy


def _mask(message: Message, peer: Peer) -> None:
    """Mask the values that differ between any two clusters, preserving only whether they were set."""
    for part in parts(message):
        if isinstance(part, pb.ResponseHeader):
            part.cluster_id = min(part.cluster_id, 1)
            part.member_id = min(part.member_id, 1)
            part.raft_term = min(part.raft_term, 1)
        elif isinstance(part, kv_pb2.KeyValue):
            part.lease = peer.common_id(part.lease)
        elif isinstance(part, pb.Member):
            part.ID = min(part.ID, 1)
            # The peer URL scheme differs between the stores, and the ports are chosen by the test.
            part.peerURLs[:] = ["" for _ in part.peerURLs]
            part.clientURLs[:] = [url.split(":")[0] for url in part.clientURLs]
        elif isinstance(part, (pb.LeaseGrantResponse, pb.LeaseKeepAliveResponse, pb.LeaseStatus)):
            part.ID = peer.common_id(part.ID)
        elif isinstance(part, pb.LeaseTimeToLiveResponse):
            part.ID = peer.common_id(part.ID)
            # Sort the keys, because etcd returns them in Go map iteration order.
            part.keys[:] = sorted(part.keys)
            if part.grantedTTL - _TTL_SLACK < part.TTL <= part.grantedTTL:
                part.TTL = part.grantedTTL
        elif isinstance(part, pb.StatusResponse):
            _mask_status(part)
        elif isinstance(part, (pb.HashKVResponse, pb.HashResponse)):
            part.hash = min(part.hash, 1)
    if isinstance(message, pb.LeaseLeasesResponse):
        leases = sorted(each.ID for each in message.leases)
        del message.leases[:]
        message.leases.extend(pb.LeaseStatus(ID=each) for each in leases)


def _mask_status(status: pb.StatusResponse) -> None:
    for name in ("dbSize", "dbSizeInUse", "leader", "raftIndex", "raftTerm", "raftAppliedIndex"):
        setattr(status, name, min(getattr(status, name), 1))
    status.version = ".".join(status.version.split(".")[:2])


def _mask_for(request: Message | None, message: Message) -> None:
    """Apply the masking that depends on the request."""
    if isinstance(message, pb.RangeResponse) and isinstance(request, pb.RangeRequest):
        _mask_ties(request, message)
    elif isinstance(message, pb.TxnResponse) and isinstance(request, pb.TxnRequest):
        _mask_ties_of(request, message)


def _mask_ties_of(request: pb.TxnRequest, response: pb.TxnResponse) -> None:
    operations = request.success if response.succeeded else request.failure
    for operation, answer in zip(operations, response.responses, strict=False):
        kind = operation.WhichOneof("request")
        if kind == "request_range":
            _mask_ties(operation.request_range, answer.response_range)
        elif kind == "request_txn":
            _mask_ties_of(operation.request_txn, answer.response_txn)


def _mask_ties(request: pb.RangeRequest, response: pb.RangeResponse) -> None:
    """Reduce the results to their sort field in cases where the order of ties is unpredictable."""
    name = {1: "version", 2: "create_revision", 3: "mod_revision", 4: "value"}.get(
        request.sort_target
    )
    if name is None or response.count <= _STABLE_SORT_MAX:
        return
    for kv in response.kvs:
        value = getattr(kv, name)
        kv.Clear()
        setattr(kv, name, value)


def parts(message: Message) -> Iterator[Message]:
    """Yield a message and all of its nested messages."""
    yield message
    for field, value in message.ListFields():
        if field.message_type is None:
            continue
        for part in value if field.is_repeated else (value,):
            yield from parts(part)
