"""Messages that the gateways exchange with the password and audit actors."""

from __future__ import annotations

from zetcd.common.scalars import RequestID
from zetcd.messages.base import ConfidentialMessage, Message


class PasswordCheck(ConfidentialMessage, frozen=True, tag=242):
    """gateway → password: checks a password against a hash. The response is `PasswordChecked`.

    Checks are served in turn by client address, and then by user. They are sent again after the actor restarts.
    """

    #: The request id, which is unique within the sender's current incarnation.
    request_id: RequestID
    #: The user name. Only a small number of checks can be queued for the same user at one time.
    user: str
    #: Secret: the password to check.
    password: str
    #: Secret: the stored password hash. An empty hash does not match any password, but the check still takes the usual
    #: amount of time.
    password_hash: bytes
    #: The time, on the machine's monotonic clock, after which the response is no longer needed.
    deadline: float
    #: The client's address, without the port. Checks from different addresses are processed in round-robin order.
    client: str = ""


class PasswordChecked(Message, frozen=True, tag=243):
    """password → gateway: the response to `PasswordCheck`."""

    request_id: RequestID
    is_match: bool = False
    #: The error number from `zetcd.errors` if the password could not be checked, and 0 otherwise.
    error: int = 0


class PasswordHash(ConfidentialMessage, frozen=True, tag=244):
    """gateway → password: hashes a new password for storage. The response is `PasswordHashed`.

    It is handled before any waiting `PasswordCheck`, and is sent again after the actor restarts.
    """

    #: The request id, which is unique within the sender's current incarnation. The id space is shared with
    #: `PasswordCheck`.
    request_id: RequestID
    #: Secret: the password to hash.
    password: str
    #: See `PasswordCheck.deadline`.
    deadline: float
    #: Secret: the user's stored hash, if any. It is returned instead of a new hash if the password is unchanged.
    password_hash: bytes = b""


class PasswordHashed(ConfidentialMessage, frozen=True, tag=245):
    """password → gateway: the response to `PasswordHash`."""

    request_id: RequestID
    #: Secret: the resulting hash.
    password_hash: bytes = b""
    #: The error number from `zetcd.errors`, or 0 on success.
    error: int = 0


class AuditLines(Message, frozen=True, tag=246):
    """gateway → audit: submits lines to the audit log. The gateway waits for `AuditWritten` before sending more.

    The lines are sent again after the audit actor restarts.
    """

    count: int
    #: One or more complete audit log lines.
    lines: bytes


class AuditWritten(Message, frozen=True, tag=247):
    """audit → gateway: the response to `AuditLines`, sent whether or not the write succeeded.

    The lines are not synced. After a failure, they are counted as lost, or sent again if auditing is required.
    """

    #: Whether the write failed, in which case none of the lines was written.
    has_failed: bool = False
