"""Maps each request type to its permission check. Unlisted types are always denied.

The node's own requests (`ProposalBatch.is_internal`) are not checked, so purely internal types are not listed.
"""

from __future__ import annotations

from typing import Final

from zetcd.api.calls import CALLS, AccessLevel
from zetcd.core.auth import checks
from zetcd.messages import auth, browse, cluster, kv, lease, watch
from zetcd.messages.base import Message

_BY_ROW: Final[dict[AccessLevel, checks.Check]] = {
    AccessLevel.ANYBODY: checks.allow_all,
    AccessLevel.USER: checks.any_user,
    AccessLevel.ADMIN: checks.admin,
}

RULES: Final[dict[type[Message], checks.Check]] = {
    **{kind: _BY_ROW[row.permitted] for kind, row in CALLS.items() if row.permitted in _BY_ROW},
    # Calls that are marked `AccessLevel.BY_CHECK`.
    kv.RangeRequest: checks.read_range,
    kv.PutRequest: checks.put,
    kv.PutTTLRequest: checks.put_ttl,
    kv.DeleteRangeRequest: checks.delete_range,
    kv.TxnRequest: checks.txn,
    lease.LeaseRevokeRequest: checks.end_or_renew_lease,
    lease.LeaseKeepAliveRequest: checks.end_or_renew_lease,
    lease.LeaseTimeToLiveRequest: checks.time_to_live,
    cluster.AlarmRequest: checks.alarm,
    auth.UserGetRequest: checks.get_user,
    auth.RoleGetRequest: checks.get_role,
    browse.ChildrenRequest: checks.list_children,
    browse.SizesRequest: checks.list_children,
    browse.SearchRequest: checks.list_children,
    browse.HistoryRequest: checks.read_history,
    # A watch is authorized when it is created.
    watch.WatchCreateRequest: checks.watch,
    watch.WatchCancelRequest: checks.allow_all,
    watch.WatchProgressRequest: checks.allow_all,
    watch.WatchCloseRequest: checks.allow_all,
}
