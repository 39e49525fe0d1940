"""Gateway startup options, such as identity and limits."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from dataclasses import dataclass, field

from zetcd.common.defects import Defects
from zetcd.common.keys.encryption import EncryptionKeys
from zetcd.common.scalars import NodeID
from zetcd.config.sections import GatewayConfig
from zetcd.core.auth.tokens import Tokens
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.auth.failure_log import FailureLog
from zetcd.gateway.timing import CallTimes
from zetcd.messages.kv import KeyValue
from zetcd.messages.node import ActorRole, Origin


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewayOptions:
    """A gateway's identity and limits."""

    cluster_id: int
    node_id: NodeID
    member_name: str
    server_version: str
    #: The kind of gateway. Together with the instance number, it forms the gateway's address within the node.
    role: ActorRole = ActorRole.GATEWAY
    #: This gateway's index among gateways of the same kind.
    instance: int
    #: This process's incarnation number. Used in session ids, batch origins and lease ids.
    incarnation: int
    #: A random number generated at node startup. Used in batch origins and lease ids.
    start_id: int = 0
    #: Random key used to derive each session's fencing secret.
    fence_key: bytes = field(default_factory=secrets.token_bytes, repr=False)
    #: The ``[gateway]`` section of the configuration.
    limits: GatewayConfig
    #: Maximum request body size in bytes (etcd's ``max-request-bytes``).
    request_bytes_max: int
    #: Maximum number of operations in a transaction (etcd's ``max-txn-ops``).
    txn_ops_max: int
    #: The store is considered full when the pages in use reach this size. A value of 0 or less means no limit.
    quota_bytes: int
    #: Minimum lease TTL. Shorter TTLs are rounded up *before* being proposed, so that members with different election
    #: timeouts still store the same lease.
    lease_ttl_seconds_min: int = 2
    #: The request timeout. As in etcd, it is 5 s plus twice the election timeout.
    request_timeout_seconds: float
    election_timeout_seconds: float = 1.0
    #: Requests that take longer than this are logged as slow.
    slow_request_seconds: float = float("inf")
    #: Returns the Unix time in seconds. Used to derive the ids of new members, as in etcd.
    wall_seconds: Callable[[], int]
    #: The token provider, or None if password login is disabled.
    tokens: Tokens | None = None
    #: Keys used to encrypt proposals, or None if encryption is disabled.
    encryption_keys: EncryptionKeys | None = None
    #: The audit log, or None if auditing is disabled.
    audit: Audit | None = None
    #: Logs authentication failures. Every failed request is passed to it.
    failures: FailureLog = field(default_factory=FailureLog)
    #: Records how long calls take.
    call_times: CallTimes = field(default_factory=CallTimes)
    #: Minimum length of a new password, in characters. See `password-length-min`.
    password_length_min: int = 1
    #: Records unexpected exceptions from individual connections and calls.
    defects: Defects = field(default_factory=Defects)
    #: Encodes one key of a range result in the protocol's wire format. If None, results are returned as `KeyValue`s.
    encode_key: Callable[[KeyValue], bytes] | None = None
    #: This gateway's share of the memory that was free when it started. It limits the buffer for large lists.
    free_bytes: int = 0
    #: The memory for watch responses that clients have not read yet, or 0 if the member has plenty.
    watch_budget_bytes: int = 0
    #: Whether any of the member's etcd API URLs requires a client certificate.
    requires_certificates: bool = False
    #: Whether every call that reaches this gateway has come with a verified client certificate.
    admits_only_certificates: bool = False

    @property
    def origin(self) -> Origin:
        """Identifies this process in its proposals, so that their results can be routed back to it."""
        return Origin(self.node_id, self.role, self.instance, self.incarnation, self.start_id)

    @property
    def ping_interval_seconds(self) -> float:
        """How long a session may be idle before it is pinged."""
        return self.limits.ping_interval

    @property
    def dead_after_seconds(self) -> float:
        """How long a session may be unresponsive before it is closed."""
        return self.limits.ping_interval * self.limits.dead_after_missed
