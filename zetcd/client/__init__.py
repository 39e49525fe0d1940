r"""The Python client, with synchronous and asyncio APIs built on a shared session core.

How it works
    `session.ClientSession` implements the protocol without using sockets or a clock. It takes bytes and the current
    time as input, and returns frames and completed calls. `Client` and `AsyncClient` are thin wrappers that perform the
    I/O.

        Client / AsyncClient      API, waiting
            │         ▲
        call, watch   │ results
            ▼         │
        ClientSession             requests, deadlines, retries, fail-over, watches, credit
            │         ▲
         frames     frames, "lost"
            ▼         │
        Transport                 one DEALER socket to one endpoint

    For ``http://`` and ``https://`` endpoints, `zetcd.client.grpc` is used as the transport. It talks to the server
    over the etcd API, but appears to the session as a native endpoint.

    Endpoints are tried in round-robin order. The first retry is immediate, and later ones use exponential backoff with
    jitter. A connection is considered lost when the socket reports a disconnect or pings go unanswered. Each watch then
    resumes on a new stream, starting from the first revision that it has not received. `membership` adds the URLs that
    the members advertise.

Retries
    Reads are retried until their deadline. A write is retried only if it is known to have had no effect (retry class
    SAFE). If the response is lost or the server does not know the outcome, the client fences the write to prevent it
    from taking effect later. If the cluster confirms before the deadline that the write was not applied, the client
    retries it. Otherwise, the call raises `UnknownOutcome`, and the caller can read the key to determine what happened.

Generated modules
    `base`, `calls`, `users`, `watch`, `cache`, `registration` and `update` are generated from their ``async_``
    counterparts. To change one, edit the async module and run ``python -m tools``.

Worked example
    >>> from zetcd.client import Client, get, put, value
    >>> def rename(client: Client) -> bool:
    ...     txn = client.txn().when(value(b"name") == b"old").then(put(b"name", b"new"))
    ...     return txn.otherwise(get(b"name")).commit().succeeded

    The asyncio client provides the same methods as coroutines, so you can run a thousand calls concurrently if needed:

        async with AsyncClient("tcp://db1:2382,tcp://db2:2382") as client:
            await asyncio.gather(*(client.put(b"%d" % each, b"") for each in range(1000)))
            async for response in await client.watch_prefix(b"job/", start_revision=5):
                ...

Recipes
    `Lock` and `Election` follow etcd's recipes. Each contender creates the key ``name/<lease id in hex>`` if it does
    not already exist, and attaches it to the lease of a `LeaseSession`. The contender with the oldest key holds the
    lock or wins the election. The key's create revision serves as the fencing token, and should be passed to the
    resource that the lock protects.
"""

from __future__ import annotations

from zetcd.client.call import ResponseLost
from zetcd.client.client import Client, Txn, Watch
from zetcd.client.options import ClientOptions
from zetcd.client.requests import FROM_KEY, delete, get, prefix_end, put
from zetcd.client.snapshot import UnconfirmedSnapshot
from zetcd.client.txn import create_revision, lease, mod_revision, value, version
from zetcd.client.watch_stream import WatchCompacted

# These names are imported on first use, because importing asyncio doubles the startup time of a short command.
lazy from zetcd.client.async_cache import AsyncPrefixCache
lazy from zetcd.client.async_client import AsyncClient, AsyncTxn, AsyncWatch
lazy from zetcd.client.async_lock import AsyncElection, AsyncLeaseSession, AsyncLock
lazy from zetcd.client.async_registration import AsyncRegistration
lazy from zetcd.client.cache import PrefixCache
lazy from zetcd.client.leadership import Leadership
lazy from zetcd.client.lock import Election, LeaseSession, Lock
lazy from zetcd.client.registration import Registration

__all__ = [
    "FROM_KEY",
    "AsyncClient",
    "AsyncElection",
    "AsyncLeaseSession",
    "AsyncLock",
    "AsyncPrefixCache",
    "AsyncRegistration",
    "AsyncTxn",
    "AsyncWatch",
    "Client",
    "ClientOptions",
    "Election",
    "Leadership",
    "LeaseSession",
    "Lock",
    "PrefixCache",
    "Registration",
    "ResponseLost",
    "Txn",
    "UnconfirmedSnapshot",
    "Watch",
    "WatchCompacted",
    "create_revision",
    "delete",
    "get",
    "lease",
    "mod_revision",
    "prefix_end",
    "put",
    "value",
    "version",
]
