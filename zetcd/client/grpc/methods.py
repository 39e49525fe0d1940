"""Which request is which method of the etcd API, and how its errors are ours."""

from __future__ import annotations

from typing import Final

from zetcd.api.calls import CALLS
from zetcd.errors import BY_TEXT, Code, RetryClass
from zetcd.http2.codes import GrpcStatus
from zetcd.messages.auth import (
    AuthenticateRequest,
)
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import (
    StatusRequest,
)

WATCH: Final = "/etcdserverpb.Watch/Watch"
SNAPSHOT: Final = "/etcdserverpb.Maintenance/Snapshot"
AUTHENTICATE: Final = CALLS[AuthenticateRequest].grpc_path
STATUS: Final = CALLS[StatusRequest].grpc_path

#: Method and response of each request that has one response.
METHODS: Final = {
    kind: (row.grpc_path, row.response) for kind, row in CALLS.items() if row.grpc_path
}

#: Codes of errors that no catalogue knows after which the call may have been executed.
_AMBIGUOUS: Final = frozenset(
    {
        Code.CANCELED,
        Code.UNKNOWN,
        Code.DEADLINE_EXCEEDED,
        Code.ABORTED,
        Code.INTERNAL,
        Code.UNAVAILABLE,
    }
)


def error_body(status: GrpcStatus, *, is_untouched: bool = False) -> ErrorBody:
    """Return an error of the etcd API as the native protocol has it.

    etcd's errors are known by their texts. zetcd's own have a detail behind it.
    Earlier members send one behind ``not capable``, too.
    """
    text, detail = status.message, status.hint
    known = BY_TEXT.get(text)
    if known is None and text.startswith(("zetcd: ", "etcdserver: not capable: ")):
        source, _, rest = text.partition(": ")
        name, _, rest = rest.partition(": ")
        known = BY_TEXT.get(f"{source}: {name}")
        if known is not None:
            text, detail = known.text, rest
    if is_untouched:
        retry = RetryClass.SAFE
    elif known is not None:
        retry = known.retry
    else:
        retry = RetryClass.AMBIGUOUS if status.code in _AMBIGUOUS else RetryClass.NEVER
    number = 0 if known is None else known.number
    return ErrorBody(number, status.code, text or status.code.name, retry, detail)
