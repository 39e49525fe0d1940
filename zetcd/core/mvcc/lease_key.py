"""Encodes a lease id as a table key."""

from __future__ import annotations

import struct
from typing import Final

from zetcd.common.scalars import LeaseID

_LEASE: Final = struct.Struct(">q")

#: ``pack_lease(lease_id)`` returns a lease's key in the LEASE and LEASE_KEYS tables.
pack_lease = _LEASE.pack


def unpack_lease(key: bytes) -> LeaseID:
    """Decode a lease id from a table key."""
    lease: int = _LEASE.unpack(key)[0]
    return lease
