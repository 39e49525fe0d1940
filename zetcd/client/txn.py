"""Builds transactions from conditions and the operations to run on success or failure.

>>> from zetcd.client.requests import get, put
>>> txn = Conditions((value(b"k") == b"v", version(b"k") > 0)).then(put(b"k", b"w"))
>>> request = txn.otherwise(get(b"k")).request()
>>> len(request.compare), len(request.success), len(request.failure)
(2, 1, 1)
"""

from __future__ import annotations

from typing import NoReturn, Self

from zetcd.client.arguments import as_bytes
from zetcd.messages.kv import Compare, CompareResult, CompareTarget, RequestOp, TxnRequest


class Target:
    """A key attribute that can be compared with a value to create a transaction condition (`Compare`)."""

    __slots__ = ("_key", "_range_end", "_target")
    __hash__ = None  # type: ignore[assignment]

    def __init__(
        self, target: CompareTarget, key: bytes | str, range_end: bytes | str = b""
    ) -> None:
        """Select the ``target`` property of a single key, or of every key in a range."""
        self._target = target
        self._key = as_bytes("key", key)
        self._range_end = as_bytes("range_end", range_end)

    def compare(self, result: CompareResult, operand: bytes | str | int) -> Compare:
        if isinstance(operand, str):
            operand = as_bytes("operand", operand)
        return Compare(result, self._target, self._key, operand, self._range_end)

    def __eq__(self, operand: bytes | str | int) -> Compare:  # type: ignore[override]
        return self.compare(CompareResult.EQUAL, operand)

    def __ne__(self, operand: bytes | str | int) -> Compare:  # type: ignore[override]
        return self.compare(CompareResult.NOT_EQUAL, operand)

    def __gt__(self, operand: bytes | str | int) -> Compare:
        return self.compare(CompareResult.GREATER, operand)

    def __lt__(self, operand: bytes | str | int) -> Compare:
        return self.compare(CompareResult.LESS, operand)

    def __ge__(self, operand: object) -> NoReturn:
        raise TypeError(
            "conditions support only ==, !=, < and >: for example, use version(key) > 4 instead of version(key) >= 5"
        )

    __le__ = __ge__

    def __bool__(self) -> NoReturn:
        raise TypeError("a condition must be a comparison, such as when(version(key) > 0)")


def value(key: bytes | str, range_end: bytes | str = b"") -> Target:
    """Select a key's value for comparison. The condition is false if the key does not exist."""
    return Target(CompareTarget.VALUE, key, range_end)


def version(key: bytes | str, range_end: bytes | str = b"") -> Target:
    """Select a key's version for comparison.

    The version is the number of puts since the key was created, or 0 if the key does not exist.
    """
    return Target(CompareTarget.VERSION, key, range_end)


def create_revision(key: bytes | str, range_end: bytes | str = b"") -> Target:
    """Select a key's create revision for comparison. The revision is 0 if the key does not exist."""
    return Target(CompareTarget.CREATE, key, range_end)


def mod_revision(key: bytes | str, range_end: bytes | str = b"") -> Target:
    """Select a key's mod revision for comparison.

    This is the revision of the latest put, or 0 if the key does not exist.
    """
    return Target(CompareTarget.MOD, key, range_end)


def lease(key: bytes | str, range_end: bytes | str = b"") -> Target:
    """Select a key's lease id for comparison. The id is 0 if the key has no lease."""
    return Target(CompareTarget.LEASE, key, range_end)


class Conditions:
    """A transaction builder that supports method chaining."""

    __slots__ = ("_compare", "_failure", "_success")

    def __init__(self, conditions: tuple[Compare, ...] = ()) -> None:
        """Create a builder with the given conditions. A transaction with no conditions always succeeds."""
        self._compare = conditions
        self._success: tuple[RequestOp, ...] = ()
        self._failure: tuple[RequestOp, ...] = ()

    def when(self, *conditions: Compare) -> Self:
        """Add conditions, all of which must be true for the transaction to succeed."""
        self._compare += conditions
        return self

    def then(self, *operations: RequestOp) -> Self:
        """Add operations to run if all conditions are true."""
        self._success += operations
        return self

    def otherwise(self, *operations: RequestOp) -> Self:
        """Add operations to run if any condition is false."""
        self._failure += operations
        return self

    def request(self) -> TxnRequest:
        """Build the transaction request. The result can also be nested in another transaction."""
        return TxnRequest(self._compare, self._success, self._failure)
