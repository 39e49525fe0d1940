"""Tests what the client adds to a denial and to a timeout."""

import pytest

from zetcd.client import delete, get, put
from zetcd.client.call import at_deadline
from zetcd.client.explanations import explained
from zetcd.errors import NoLeader, PermissionDenied, Timeout
from zetcd.messages.kv import TxnRequest


@pytest.mark.parametrize(
    ("request_", "named"),
    [
        (put("a", "secret"), "key b'a'"),
        (get("a", range_end=b"b"), "prefix b'a'"),
        (delete("a", range_end=b"x"), "b'a' to b'x'"),
        (get("a", range_end=b"\0"), "from b'a'"),
        (TxnRequest(success=tuple(put(f"{n}" * 9999, "secret") for n in range(9))), "4 more"),
    ],
)
def test_a_denial_names_keys_briefly_and_no_value(request_, named):
    cause = PermissionDenied()
    error = explained(cause, request_, "ann")
    assert (type(error), error.text, cause.detail) == (PermissionDenied, cause.text, "")
    assert named in str(error)
    assert "'ann'" in str(error)
    assert "secret" not in str(error)
    assert len(str(error)) < 1500


def test_only_a_timeout_at_a_member_without_a_leader_names_that():
    late = at_deadline(Timeout())
    assert explained(late, get("a"), "") is late
    for cause in (late, at_deadline(NoLeader())):
        assert str(explained(cause, get("a"), "", is_leaderless=True)).count("no leader") == 1
