"""Users, roles, permissions and limits.

This package has no side effects and reads stored data through `AuthRecords`.

How it works
    Users have roles, roles have permissions, and each permission grants read or write access to a key or range. A
    user's ranges are merged, separately for reads and writes, so [a, c) and [c, e) together grant access to [a, e). The
    ``root`` role grants full access.

    `RULES` lists the permission required by each request type. Unlisted types are always denied, so a new request type
    cannot be left unprotected by accident. `Permissions` authorizes a request against the records visible to one
    transaction. Reads are authorized in the transaction that serves them, and writes are authorized when their log
    entries are applied, so decisions are never based on outdated permissions.

    For example, suppose the user ``al`` has the role ``r``, which grants read and write access to [/r/, /r0).

        get /r/1 as al                      allowed
        get [/r/, /s) as al                 PermissionDenied: extends beyond the granted range
        txn that puts /x in its else branch PermissionDenied, regardless of which branch would run
        get /r/1 without logging in         UserEmpty
        get /r/1 as al, whose password has changed since the last login    AuthOldRevision

Limits
    As in etcd, there are no groups, no deny rules, and no permissions on leases or members.
"""

from zetcd.core.auth.grants import ROOT
from zetcd.core.auth.limits import (
    check_limit,
    has_budget,
    holder_of,
    is_extended,
    limit_of,
    set_limit,
    writable_ranges,
)
from zetcd.core.auth.permissions import AuthRecords, Permissions
from zetcd.core.auth.users import change, check_name

__all__ = [
    "ROOT",
    "AuthRecords",
    "Permissions",
    "change",
    "check_limit",
    "check_name",
    "has_budget",
    "holder_of",
    "is_extended",
    "limit_of",
    "set_limit",
    "writable_ranges",
]
