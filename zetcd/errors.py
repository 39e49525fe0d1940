"""Defines all of zetcd's errors and exit codes.

Two kinds of errors
    Operational errors (`ZetcdError`) are part of the protocol. Each has a gRPC code, a retry class, and a message that
    matches etcd's exactly, because etcd clients recognize errors only by their text. Bugs surface as assertion failures
    (`InvariantViolation`). These terminate the process, unless `zetcd.common.defects` confines the failure to a single
    call.

Invariants
    - An error's ``number`` is part of the wire format and is never reused, so new errors always get new numbers.
      Numbers 1-63 are etcd's standard errors, 64-99 are other errors that an etcd client may see, and 100 and above are
      specific to zetcd.
    - While applying an entry, only errors with ``is_deterministic`` set may be returned to the client, because every
      member reaches the same result for those. Any other error at that stage stops the node, since the members could
      otherwise diverge.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple


class Code(IntEnum):
    """gRPC status codes."""

    OK = 0
    CANCELED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class RetryClass(IntEnum):
    """Indicates whether a client may retry a request after an error."""

    #: The request had no effect, and can be retried on the same member or a different one.
    SAFE = 0
    #: The outcome is unknown. A mutation must not be retried without first checking whether it was applied.
    AMBIGUOUS = 1
    #: The request had no effect, and retrying it will fail in the same way until something else changes.
    NEVER = 2


class ExitCode(IntEnum):
    """Exit codes of the ``zetcd`` processes."""

    OK = 0
    #: A bug, or an error that has no specific exit code.
    FAILED = 1
    #: The command line is invalid.
    USAGE = 2
    #: The configuration is invalid.
    CONFIG = 3
    #: Entries that were already acknowledged are damaged in the on-disk log. An administrator must intervene.
    CORRUPTION = 4
    #: A write or fsync failed and was not retried.
    DISK = 5
    #: Actors crashed too many times in a row.
    GIVE_UP = 6
    #: The data directory belongs to another member, cluster or version, or is in use.
    DATA_DIR = 7
    #: A listen address is already in use.
    PORT_IN_USE = 8
    #: An actor is requesting an immediate restart in order to restore a checkpoint or switch to a different key.
    RESTORE = 9
    #: The member was removed from the cluster, so its data directory can no longer be used.
    REMOVED = 10
    #: The node could not join a running cluster.
    JOIN = 11
    #: An actor ran out of file descriptors or memory. It is restarted, and its files are not suspected of damage.
    SHORTAGE = 12


#: What etcd's clients say when a call runs out of time. Scripts look for these words to decide whether to retry.
DEADLINE_TEXT: Final = "context deadline exceeded"


class InvariantViolation(AssertionError):
    """Raised when a bug leads to an impossible state. Catch it only to log the error and exit the process."""


class ZetcdError(Exception):
    """Base class for all operational errors.

    Class attributes define the error type, and ``detail`` describes the specific occurrence.
    """

    #: The number that identifies the error on the wire, or 0 if the error is not in the catalog.
    number: int = 0
    #: gRPC status code.
    code: Code = Code.UNKNOWN
    #: The error message. For etcd errors, it matches etcd's text exactly.
    text: str = "zetcd: unknown error"
    #: Whether and how a client may retry.
    retry: RetryClass = RetryClass.AMBIGUOUS
    #: Whether all members that apply the same log produce this error for the same entry.
    is_deterministic: bool = False
    #: The exit code to use if this error terminates the process.
    exit_code: ExitCode = ExitCode.FAILED
    #: Whether a client gave up on this error because its call had no time left.
    is_at_deadline: bool = False

    def __init_subclass__(
        cls,
        *,
        number: int = 0,
        code: Code | None = None,
        text: str | None = None,
        retry: RetryClass | None = None,
        is_deterministic: bool | None = None,
        exit_code: ExitCode | None = None,
    ) -> None:
        """Register a subclass in the error catalog. Any attributes that are not specified are inherited."""
        super().__init_subclass__()
        cls.number = number
        cls.code = cls.code if code is None else code
        cls.text = cls.text if text is None else text
        cls.retry = cls.retry if retry is None else retry
        cls.is_deterministic = (
            cls.is_deterministic if is_deterministic is None else is_deterministic
        )
        cls.exit_code = cls.exit_code if exit_code is None else exit_code
        if number:
            assert number not in BY_NUMBER, f"error number {number} is already registered"
            BY_NUMBER[number] = cls
            # Two errors with different retry classes can have the same text. A lookup by text returns the one
            # registered first.
            BY_TEXT.setdefault(cls.text, cls)

    def __init__(self, detail: str = "") -> None:
        """Create the error, with an optional human-readable ``detail``."""
        super().__init__(detail)
        self.detail = detail

    def __str__(self) -> str:
        """Return the error message, followed by the detail if there is one."""
        cause = f"{self.text} ({self.detail})" if self.detail else self.text
        return f"{DEADLINE_TEXT}: {cause}" if self.is_at_deadline else cause

    def __reduce__(self) -> tuple[object, ...]:
        """Let process pools copy the error without calling ``__init__``, whose parameters vary between subclasses."""
        return _blank_error, (type(self), *self.args), self.__dict__


def _blank_error(kind: type[ZetcdError], *arguments: object) -> ZetcdError:
    return kind.__new__(kind, *arguments)


#: Maps error numbers to error classes.
BY_NUMBER: Final[dict[int, type[ZetcdError]]] = {}
#: Maps exact error messages to error classes. etcd clients identify errors by their message.
BY_TEXT: Final[dict[str, type[ZetcdError]]] = {}


def from_wire(number: int, code: int, text: str, retry: int, detail: str = "") -> ZetcdError:
    """Convert the fields of an `ErrorBody` to an error.

    The error is looked up by number first, and then by text. An unrecognized error (from a newer server) becomes a
    plain `ZetcdError` with the given code, text and retry class. As a precaution, an unrecognized code is treated as
    UNKNOWN, and an unrecognized retry class as AMBIGUOUS.
    """
    known = BY_NUMBER.get(number) or BY_TEXT.get(text)
    error = ZetcdError(detail) if known is None else known(detail)
    if known is None:
        error.number = number
        error.code = Code(code) if code in _CODES else Code.UNKNOWN
        error.text = text
    # Prefer the retry class sent by the server, because the server knows whether it started processing the request.
    error.retry = RetryClass(retry) if retry in _RETRY_CLASSES else RetryClass.AMBIGUOUS
    return error


def error_of(number: int, detail: str = "") -> ZetcdError:
    """Create an error from its catalog number, which is how errors are passed between a node's actors."""
    known = BY_NUMBER.get(number)
    return UnknownError(f"number {number}") if known is None else known(detail)


def exit_code_of(error: BaseException) -> ExitCode:
    """Return the exit code to use when ``error`` terminates the process."""
    return error.exit_code if isinstance(error, ZetcdError) else ExitCode.FAILED


def cause_of(error: BaseException) -> str:
    """Return the line that a command prints for ``error``.

    Some errors cover more causes than their released text describes, so only their detail is printed.
    """
    if isinstance(error, DataDirMismatch | ArchiveMismatch | NotArchived) and error.detail:
        return error.detail
    return str(error)


def require_asserts() -> None:
    """Exit if assertions are disabled (``python -O``), because zetcd relies on them to protect data."""
    if not __debug__:
        sys.stderr.write(
            "zetcd: refusing to start under python -O because assertions are required to protect the data\n"
        )
        raise SystemExit(ExitCode.USAGE)


_CODES: Final = frozenset(Code)
_RETRY_CLASSES: Final = frozenset(RetryClass)


# --- base classes, by gRPC code ----------------------------------------------------------------


class _Refused(ZetcdError, retry=RetryClass.NEVER, is_deterministic=True):
    """Base class for errors raised when the replicated state forbids a request. Subclasses set their own code."""


class _Invalid(
    ZetcdError, code=Code.INVALID_ARGUMENT, retry=RetryClass.NEVER, is_deterministic=True
):
    """The request is invalid, regardless of the cluster's state."""


class _Precondition(
    ZetcdError, code=Code.FAILED_PRECONDITION, retry=RetryClass.NEVER, is_deterministic=True
):
    """The request is not allowed in the cluster's current state."""


class _OutOfRange(
    ZetcdError, code=Code.OUT_OF_RANGE, retry=RetryClass.NEVER, is_deterministic=True
):
    """A numeric value in the request is out of range."""


class _Unavailable(ZetcdError, code=Code.UNAVAILABLE, retry=RetryClass.AMBIGUOUS):
    """The cluster cannot serve the request at the moment."""


# --- error catalog (one error per line, described by its text) -----------------------------------
# fmt: off

# The errors from etcd's rpctypes package.
class EmptyKey(_Invalid, number=1, text="etcdserver: key is not provided"): ...
class KeyNotFound(_Invalid, number=2, text="etcdserver: key not found"): ...
class ValueProvided(_Invalid, number=3, text="etcdserver: value is provided"): ...
class LeaseProvided(_Invalid, number=4, text="etcdserver: lease is provided"): ...
class TooManyOps(_Invalid, number=5, text="etcdserver: too many operations in txn request"): ...
class DuplicateKey(_Invalid, number=6, text="etcdserver: duplicate key given in txn request"): ...
class InvalidClientAPIVersion(_Invalid, number=7, text="etcdserver: invalid client api version"): ...
class InvalidSortOption(_Invalid, number=8, text="etcdserver: invalid sort option"): ...
class Compacted(_OutOfRange, number=9, text="etcdserver: mvcc: required revision has been compacted"): ...
class FutureRev(_OutOfRange, number=10, text="etcdserver: mvcc: required revision is a future revision"): ...
class NoSpace(_Refused, number=11, code=Code.RESOURCE_EXHAUSTED, text="etcdserver: mvcc: database space exceeded"): ...
class LeaseNotFound(_Refused, number=12, code=Code.NOT_FOUND, text="etcdserver: requested lease not found"): ...
class LeaseExist(_Precondition, number=13, text="etcdserver: lease already exists"): ...
class LeaseTTLTooLarge(_OutOfRange, number=14, text="etcdserver: too large lease TTL"): ...
class WatchCanceled(ZetcdError, number=15, code=Code.CANCELED, text="etcdserver: watch canceled", retry=RetryClass.SAFE, is_deterministic=False): ...
class MemberExist(_Precondition, number=16, text="etcdserver: member ID already exist"): ...
class PeerURLExist(_Precondition, number=17, text="etcdserver: Peer URLs already exists"): ...
class MemberNotEnoughStarted(_Precondition, number=18, text="etcdserver: re-configuration failed due to not enough started members"): ...
class MemberBadURLs(_Invalid, number=19, text="etcdserver: given member URLs are invalid"): ...
class MemberNotFound(_Refused, number=20, code=Code.NOT_FOUND, text="etcdserver: member not found"): ...
class MemberNotLearner(_Precondition, number=21, text="etcdserver: can only promote a learner member"): ...
class LearnerNotReady(_Precondition, number=22, text="etcdserver: can only promote a learner member which is in sync with leader", retry=RetryClass.SAFE, is_deterministic=False): ...
class TooManyLearners(_Precondition, number=23, text="etcdserver: too many learner members in cluster"): ...
class ClusterIDMismatch(_Precondition, number=24, text="etcdserver: cluster ID mismatch"): ...
class RequestTooLarge(_Invalid, number=25, text="etcdserver: request is too large"): ...
class RequestTooManyRequests(ZetcdError, number=26, code=Code.RESOURCE_EXHAUSTED, text="etcdserver: too many requests", retry=RetryClass.SAFE, is_deterministic=False): ...
class RootUserNotExist(_Precondition, number=27, text="etcdserver: root user does not exist"): ...
class RootRoleNotExist(_Precondition, number=28, text="etcdserver: root user does not have root role"): ...
class UserAlreadyExist(_Precondition, number=29, text="etcdserver: user name already exists"): ...
class UserEmpty(_Invalid, number=30, text="etcdserver: user name is empty"): ...
class UserNotFound(_Precondition, number=31, text="etcdserver: user name not found"): ...
class RoleAlreadyExist(_Precondition, number=32, text="etcdserver: role name already exists"): ...
class RoleNotFound(_Precondition, number=33, text="etcdserver: role name not found"): ...
class RoleEmpty(_Invalid, number=34, text="etcdserver: role name is empty"): ...
class AuthFailed(_Invalid, number=35, text="etcdserver: authentication failed, invalid user ID or password"): ...
class PermissionNotGiven(_Invalid, number=36, text="etcdserver: permission not given"): ...
class PermissionDenied(_Refused, number=37, code=Code.PERMISSION_DENIED, text="etcdserver: permission denied"): ...
class RoleNotGranted(_Precondition, number=38, text="etcdserver: role is not granted to the user"): ...
class PermissionNotGranted(_Precondition, number=39, text="etcdserver: permission is not granted to the role"): ...
class AuthNotEnabled(_Precondition, number=40, text="etcdserver: authentication is not enabled"): ...
class InvalidAuthToken(_Refused, number=41, code=Code.UNAUTHENTICATED, text="etcdserver: invalid auth token", retry=RetryClass.SAFE): ...
class InvalidAuthMgmt(_Invalid, number=42, text="etcdserver: invalid auth management"): ...
class AuthOldRevision(_Invalid, number=43, text="etcdserver: revision of auth store is old", retry=RetryClass.SAFE): ...
class NoLeader(_Unavailable, number=44, text="etcdserver: no leader", retry=RetryClass.SAFE): ...
class NotLeader(_Precondition, number=45, text="etcdserver: not leader", retry=RetryClass.SAFE, is_deterministic=False): ...
class LeaderChanged(_Unavailable, number=46, text="etcdserver: leader changed", retry=RetryClass.SAFE): ...
class NotCapable(_Precondition, number=47, text="etcdserver: not capable", is_deterministic=False): ...
class Stopped(_Unavailable, number=48, text="etcdserver: server stopped"): ...
class Timeout(_Unavailable, number=49, text="etcdserver: request timed out"): ...
class TimeoutDueToLeaderFail(_Unavailable, number=50, text="etcdserver: request timed out, possibly due to previous leader failure"): ...
class TimeoutDueToConnectionLost(_Unavailable, number=51, text="etcdserver: request timed out, possibly due to connection lost"): ...
class TimeoutWaitAppliedIndex(_Unavailable, number=52, text="etcdserver: request timed out, waiting for the applied index took too long", retry=RetryClass.SAFE): ...
class Unhealthy(_Unavailable, number=53, text="etcdserver: unhealthy cluster", retry=RetryClass.SAFE): ...
class Corrupt(_Refused, number=54, code=Code.DATA_LOSS, text="etcdserver: corrupt cluster"): ...
class NotSupportedForLearner(_Precondition, number=55, text="etcdserver: rpc not supported for learner", is_deterministic=False): ...
class BadLeaderTransferee(_Precondition, number=56, text="etcdserver: bad leader transferee", is_deterministic=False): ...
class WrongDowngradeVersionFormat(_Invalid, number=57, text="etcdserver: wrong downgrade target version format"): ...
class InvalidDowngradeTargetVersion(_Invalid, number=58, text="etcdserver: invalid downgrade target version"): ...
class ClusterVersionUnavailable(_Precondition, number=59, text="etcdserver: cluster version not found during downgrade"): ...
class DowngradeInProcess(_Precondition, number=60, text="etcdserver: cluster has a downgrade job in progress"): ...
class NoInflightDowngrade(_Precondition, number=61, text="etcdserver: no inflight downgrade job"): ...
class Canceled(ZetcdError, number=62, code=Code.CANCELED, text="etcdserver: request canceled", retry=RetryClass.AMBIGUOUS, is_deterministic=False): ...
class DeadlineExceeded(ZetcdError, number=63, code=Code.DEADLINE_EXCEEDED, text="etcdserver: context deadline exceeded", retry=RetryClass.AMBIGUOUS, is_deterministic=False): ...

# Other errors that an etcd client may receive.
class TimeoutLeaderTransfer(ZetcdError, number=64, text="etcdserver: request timed out, leader transfer took too long"): ...
class UnknownMethod(ZetcdError, number=65, text="etcdserver: unknown method", retry=RetryClass.NEVER): ...
class NotPrimaryLessor(ZetcdError, number=66, text="not a primary lessor", retry=RetryClass.SAFE): ...
class WatcherRangeEmpty(ZetcdError, number=67, text="mvcc: watcher range is empty", retry=RetryClass.NEVER): ...
class WatcherDuplicateID(ZetcdError, number=68, text="mvcc: duplicate watch ID provided on the WatchStream", retry=RetryClass.NEVER): ...
class ElectionNoLeader(ZetcdError, number=69, text="election: no leader", retry=RetryClass.SAFE): ...
class ElectionNotLeader(ZetcdError, number=70, text="election: not leader", retry=RetryClass.NEVER): ...
class MutexSessionExpired(ZetcdError, number=71, text="mutex: session is expired", retry=RetryClass.NEVER): ...
class LeaderFieldMissing(ZetcdError, number=72, text='"leader" field must be provided', retry=RetryClass.NEVER): ...
class WaitedForLeader(ZetcdError, number=73, code=Code.DEADLINE_EXCEEDED, text="context deadline exceeded", retry=RetryClass.SAFE): ...
class PasswordTooLong(ZetcdError, number=74, text="bcrypt: password length exceeds 72 bytes", retry=RetryClass.NEVER): ...
class TokensVerifyOnly(ZetcdError, number=75, text="auth: token signing attempted with verify-only key", retry=RetryClass.NEVER, is_deterministic=False): ...

# Errors that are specific to zetcd.
class UnknownError(ZetcdError, number=100, text="zetcd: unknown error"): ...
class BadFrame(_Invalid, number=101, text="zetcd: malformed frame", is_deterministic=False): ...
class UnknownMessage(_Invalid, number=102, text="zetcd: unknown message", is_deterministic=False): ...
class UnsupportedVersion(_Precondition, number=103, text="zetcd: unsupported protocol version", is_deterministic=False): ...
class SessionExpired(_Precondition, number=104, text="zetcd: session expired", retry=RetryClass.SAFE, is_deterministic=False): ...
class NotImplementedYet(_Refused, number=106, code=Code.UNIMPLEMENTED, text="zetcd: not implemented"): ...
class WalCorruption(ZetcdError, number=107, code=Code.DATA_LOSS, text="zetcd: the log on disk is corrupt", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class DataDirMismatch(_Precondition, number=108, text="zetcd: the data directory is not this member's", is_deterministic=False, exit_code=ExitCode.DATA_DIR): ...
class TxnTooDeep(_Invalid, number=109, text="zetcd: transaction is nested too deep"): ...
class DiskFailed(ZetcdError, number=111, code=Code.UNAVAILABLE, text="zetcd: a write to disk failed", retry=RetryClass.AMBIGUOUS, exit_code=ExitCode.DISK): ...
class PortInUse(_Precondition, number=112, text="zetcd: address already in use", is_deterministic=False, exit_code=ExitCode.PORT_IN_USE): ...
class GaveUp(ZetcdError, number=113, code=Code.UNAVAILABLE, text="zetcd: actors died too often", retry=RetryClass.AMBIGUOUS, exit_code=ExitCode.GIVE_UP): ...
class TooManySessions(ZetcdError, number=114, code=Code.RESOURCE_EXHAUSTED, text="zetcd: too many sessions", retry=RetryClass.SAFE): ...
class TooManyWatches(ZetcdError, number=115, code=Code.RESOURCE_EXHAUSTED, text="zetcd: too many watches in this session", retry=RetryClass.NEVER): ...
class NotConnected(_Unavailable, number=116, text="zetcd: no endpoint could be reached", retry=RetryClass.SAFE): ...
class CorruptCheckpoint(ZetcdError, number=118, code=Code.DATA_LOSS, text="zetcd: a checkpoint is damaged", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class NothingToRestore(ZetcdError, number=119, code=Code.DATA_LOSS, text="zetcd: neither log nor checkpoint hold the state", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class LogLost(ZetcdError, number=120, code=Code.DATA_LOSS, text="zetcd: acknowledged entries are not in the log", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class ForeignHistory(ZetcdError, number=121, code=Code.FAILED_PRECONDITION, text="zetcd: an older history lists this member", retry=RetryClass.NEVER, exit_code=ExitCode.DATA_DIR): ...
class ForceRefused(ZetcdError, number=122, code=Code.FAILED_PRECONDITION, text="zetcd: cannot force a new cluster", retry=RetryClass.NEVER, exit_code=ExitCode.DATA_DIR): ...
class CorruptStore(ZetcdError, number=123, code=Code.DATA_LOSS, text="zetcd: the store is damaged", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class MemberRemoved(ZetcdError, number=130, code=Code.FAILED_PRECONDITION, text="zetcd: this member was removed from the cluster", retry=RetryClass.NEVER, exit_code=ExitCode.REMOVED): ...
class CannotJoin(ZetcdError, number=131, code=Code.FAILED_PRECONDITION, text="zetcd: cannot join the cluster", retry=RetryClass.SAFE, exit_code=ExitCode.JOIN): ...
class UnknownEntry(_Precondition, number=139, text="zetcd: the log needs a later version of zetcd", is_deterministic=False, exit_code=ExitCode.DATA_DIR): ...
class UnappliedWrites(_Precondition, number=138, text="zetcd: the import would lose writes", is_deterministic=False, exit_code=ExitCode.DATA_DIR): ...
class MissingEncryptionKey(ZetcdError, number=160, code=Code.FAILED_PRECONDITION, text="zetcd: an encryption key is missing", retry=RetryClass.NEVER, exit_code=ExitCode.CONFIG): ...
class DamagedCiphertext(ZetcdError, number=161, code=Code.DATA_LOSS, text="zetcd: encrypted data is damaged", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class CannotEncrypt(_Unavailable, number=162, text="zetcd: the write cannot be encrypted", retry=RetryClass.SAFE): ...
class CannotAudit(_Unavailable, number=163, text="zetcd: the audit log cannot record the request", retry=RetryClass.SAFE): ...
class DefragmentFailed(_Refused, number=140, code=Code.UNKNOWN, text="zetcd: the store could not be defragmented", is_deterministic=False): ...
class SnapshotUnavailable(_Unavailable, number=142, text="zetcd: no snapshot could be made", retry=RetryClass.SAFE): ...
class PasswordTooShort(_Invalid, number=143, text="zetcd: the password is too short"): ...
class CorruptSnapshot(ZetcdError, number=141, code=Code.DATA_LOSS, text="zetcd: a snapshot file is damaged", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class Fenced(ZetcdError, number=165, code=Code.FAILED_PRECONDITION, text="zetcd: the write was fenced", retry=RetryClass.SAFE): ...
class LimitReached(_Refused, number=170, code=Code.RESOURCE_EXHAUSTED, text="zetcd: limit reached"): ...
class RateLimited(ZetcdError, number=171, code=Code.RESOURCE_EXHAUSTED, text="zetcd: too many requests a second", retry=RetryClass.SAFE, is_deterministic=False): ...
class ClientTooSlow(_Unavailable, number=181, text="zetcd: the client reads too slowly", retry=RetryClass.AMBIGUOUS): ...
class IsStandby(_Precondition, number=190, text="zetcd: this cluster is a standby: it serves only serializable reads and watches"): ...
class HeldForCutover(_Unavailable, number=191, text="zetcd: this cluster is held for a cutover", retry=RetryClass.SAFE, is_deterministic=True): ...
class UnfitTransferee(_Precondition, number=192, text="zetcd: the member cannot take over as leader", is_deterministic=False): ...
class KeyHidden(_Unavailable, number=193, text="zetcd: a key is hidden after a recovery", retry=RetryClass.SAFE): ...
class CorruptArchive(ZetcdError, number=150, code=Code.DATA_LOSS, text="zetcd: an archive is damaged", retry=RetryClass.NEVER, exit_code=ExitCode.CORRUPTION): ...
class ArchiveMismatch(_Precondition, number=151, text="zetcd: the archive is not for this use", is_deterministic=False, exit_code=ExitCode.DATA_DIR): ...
class NotArchived(_Precondition, number=152, text="zetcd: the archive does not hold this", is_deterministic=False): ...
# fmt: on


class UnknownOutcome(_Unavailable, number=105, text="etcdserver: request timed out"):
    """Raised when a mutation was proposed but its outcome is unknown. etcd clients see this as a `Timeout`."""


class InvalidArgument(_Invalid, number=110, text="zetcd: invalid argument"):
    """Raised when a field has an invalid value. The message includes the field, its value and the limit."""

    def __init__(
        self, detail: str = "", *, field: str = "", value: object = None, limit: str = ""
    ) -> None:
        """Create the error from either a complete message, or a field name, its value and the allowed values."""
        super().__init__(detail or (f"{field} is {value!r}, but must be {limit}" if field else ""))
        self.field = field
        self.value = value
        self.limit = limit


class Problem(NamedTuple):
    """A single problem found in a configuration."""

    #: The name of the setting as it appears in the configuration file, for example ``raft.inflight-bytes-max``.
    key: str
    #: The configured value as a string, or an empty string if the setting is missing.
    value: str
    #: An explanation of why the value is invalid, such as the limit that it violates.
    why: str
    #: Advice on how to fix the problem.
    mend: str

    def __str__(self) -> str:
        """Format the problem as a single human-readable line, in which the user's control characters are escaped."""
        shown = f" = {self.value}" if self.value else ""
        line = f"{self.key}{shown}: {self.why}; {self.mend}"
        return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in line)


class ConfigError(
    _Invalid,
    number=117,
    text="zetcd: configuration is not usable",
    is_deterministic=False,
    exit_code=ExitCode.CONFIG,
):
    """Raised when a configuration is invalid. The error lists all of the problems at once."""

    def __init__(
        self, detail: str = "", *, problems: Sequence[Problem] = (), source: str = ""
    ) -> None:
        """Create the error from the problems that were found in the file ``source``."""
        super().__init__(detail or source)
        self.problems = tuple(problems)

    def __str__(self) -> str:
        """Return a human-readable list with one problem per line."""
        where = f" ({self.detail})" if self.detail else ""
        count = len(self.problems)
        head = f"{self.text}{where}: {count} problem{'s' if count != 1 else ''}"
        return "\n".join([head, *(f"  - {problem}" for problem in self.problems)])
