"""Type aliases for the integer types used throughout zetcd."""

from __future__ import annotations

from typing import Annotated, Final

#: Marks an integer that can use all 64 bits, which protobuf encodes differently from a signed one.
UNSIGNED: Final = "unsigned"

#: An election term (Raft §5.1).
Term = int
#: The position of an entry in the log, starting at 1.
Index = int
#: The main component of an MVCC revision.
Revision = int
#: The revision and the sub-revision of one change to a key.
ChangeID = tuple[int, int]
#: A 64-bit member id, where 0 means no member.
NodeID = Annotated[int, UNSIGNED]
#: A signed 64-bit lease id, where 0 means no lease.
LeaseID = int
#: Identifies a watcher within its watch stream.
WatchID = int
#: A number of ticks of Raft's logical clock.
Ticks = int
#: An id chosen by the sender of a request and echoed in the response.
RequestID = int
