"""Creates the session secrets that authorize fencing, and the ids derived from them (`zetcd.core.apply.fences`).

The log identifies a session by the hash of its secret, so access to a log or backup is not enough to fence a client.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Sequence
from typing import Final

from zetcd.common.scalars import Index, Revision
from zetcd.errors import InvalidArgument
from zetcd.gateway.pending import Pending
from zetcd.messages.fence import WRITE_ID_BYTES, Fence, FenceRequest

#: The layout of a secret: 16 unguessable bytes, then the revision at which the session opened.
_SECRET: Final = struct.Struct(">16sQ")
#: Layout of the write id prefix: the session hash and a log index. The request id comes after the prefix.
_WRITE_ID_START: Final = struct.Struct(">QQ")
_NO_WRITE_ID: Final = bytes(WRITE_ID_BYTES)
#: A flag bit indicating that the rest of a PING id is a log index. The ids remain below 2**53, so that clients in any
#: language can represent them exactly.
INDEX_PING: Final = 1 << 52


def new_secret(key: bytes, session_id: int, revision: Revision) -> bytes:
    """Derive a session secret from the gateway's private ``key`` and the ``revision`` at which the session opens."""
    unguessable = hashlib.blake2b(b"%d" % session_id, key=key, digest_size=16).digest()
    return _SECRET.pack(unguessable, revision)


def _session_of(secret: bytes) -> int:
    # The lowest bit is set because 0 is reserved for "no session".
    return int.from_bytes(hashlib.blake2b(secret, digest_size=8).digest(), "big") | 1


def write_id_start(secret: bytes, index: Index) -> bytes:
    """Return the prefix used in the ids of writes that are sent after ``index`` is committed."""
    return _WRITE_ID_START.pack(_session_of(secret), index)


def write_ids_of(pendings: Sequence[Pending]) -> bytes:
    """Return the concatenated write ids of the given writes."""
    return b"".join(
        [
            each.write_id_start + each.request_id.to_bytes(8, "big")
            if each.write_id_start
            else _NO_WRITE_ID
            for each in pendings
        ]
    )


def fence_of(request: FenceRequest) -> Fence:
    """Convert a fence request into the form that is written to the log.

    Raises:
        InvalidArgument: the secret is malformed, or a number is out of range.
    """
    secret = request.fence_secret
    if len(secret) != _SECRET.size:
        limit = f"the {_SECRET.size}-byte secret from WELCOME"
        raise InvalidArgument(field="fence_secret", value=f"{len(secret)} bytes", limit=limit)
    if request.last_id < 1:
        raise InvalidArgument(field="last_id", value=request.last_id, limit="at least 1")
    if not 0 <= request.first_id <= request.last_id:
        raise InvalidArgument(
            field="first_id", value=request.first_id, limit="between 0 and last_id"
        )
    revision = max(request.revision, _SECRET.unpack(secret)[1])
    return Fence(_session_of(secret), request.last_id, request.first_id, revision)
