"""Type aliases for the integer types used throughout zetcd."""

from __future__ import annotations

from typing import TypeAlias

#: An election term (Raft §5.1).
Term: TypeAlias = int
#: The position of an entry in the log, starting at 1.
Index: TypeAlias = int
#: The main component of an MVCC revision.
Revision: TypeAlias = int
#: A 64-bit member id, where 0 means no member.
NodeID: TypeAlias = int
#: A signed 64-bit lease id, where 0 means no lease.
LeaseID: TypeAlias = int
#: Identifies a watcher within its watch stream.
WatchID: TypeAlias = int
#: A number of ticks of Raft's logical clock.
Ticks: TypeAlias = int
#: An id chosen by the sender of a request and echoed in the response.
RequestID: TypeAlias = int
