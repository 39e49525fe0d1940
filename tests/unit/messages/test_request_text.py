"""Tests that a request is logged as a single line that includes keys but never values."""

from __future__ import annotations

from zetcd.messages.auth import AuthEnableRequest, UserAddRequest
from zetcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    SortOrder,
    TxnRequest,
)
from zetcd.messages.request_text import request_text


def test_defaults_are_left_out() -> None:
    request = RangeRequest(b"a", b"b", limit=3, sort_order=SortOrder.DESCEND, serializable=True)
    assert (
        request_text(request)
        == 'key:"a" range_end:"b" limit:3 sort_order:DESCEND serializable:true'
    )


def test_of_values_the_size_is_shown() -> None:
    assert request_text(PutRequest(b"a", b"secret", lease=7)) == 'key:"a" value_size:6 lease:7'
    compare = (
        Compare(CompareResult.EQUAL, CompareTarget.VALUE, b"a", b"secret"),
        Compare(CompareResult.GREATER, CompareTarget.VERSION, b"a", 0),
    )
    inner = TxnRequest(failure=(PutRequest(b"b", b"secret"), DeleteRangeRequest(b"c")))
    text = request_text(TxnRequest(compare, (inner,)))
    assert "secret" not in text
    assert text == (
        'compare:<result:EQUAL target:VALUE key:"a" value_size:6 '
        'result:GREATER target:VERSION key:"a" version:0> '
        'success:<request_txn:<failure:<request_put:<key:"b" value_size:6> '
        'request_delete_range:<key:"c">>>>'
    )


def test_secrets_are_left_out() -> None:
    assert request_text(UserAddRequest("al", "secret", password_hash=b"secret")) == "name:al"
    assert request_text(AuthEnableRequest(b"secret")) == ""


def test_a_key_cannot_pass_for_a_line_of_the_log() -> None:
    assert request_text(RangeRequest(b'a"\n\x1b\xff\\')) == r'key:"a\"\n\033\377\\"'


def test_what_is_long_is_cut() -> None:
    assert len(request_text(RangeRequest(b"k" * 1_000_000))) < 300
    many = TxnRequest(success=tuple(PutRequest(b"k%d" % each) for each in range(10_000)))
    assert len(request_text(many)) < 4_010


class Unseen:
    """An object that fails the test if it is converted to a string."""

    def __str__(self) -> str:
        raise AssertionError


def test_what_is_cut_is_not_looked_at() -> None:
    inner = TxnRequest(success=(RangeRequest(b"a"),) * 64)
    request = TxnRequest(success=(*((inner,) * 64), Unseen()))  # type: ignore[arg-type]
    assert request_text(request).endswith("...")
