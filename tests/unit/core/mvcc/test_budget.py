"""Tests that a request may use its whole budget, and that exceeding it reports the limit and the usage."""

import pytest

from zetcd.core.mvcc.budget import KV_OVERHEAD_BYTES, Meter, response_bytes
from zetcd.errors import LimitReached
from zetcd.messages.kv import KeyValue
from zetcd.messages.limits import Budget


def test_keys_add_up_and_the_refusal_names_value_and_limit():
    meter = Meter(Budget(keys=10))
    meter.charge_keys(4)
    meter.charge_keys(6)
    with pytest.raises(LimitReached, match=r"at least 11 keys.* is 10;"):
        meter.charge_keys(1)


def test_bytes_add_up_and_the_refusal_names_value_and_limit():
    meter = Meter(Budget(response_bytes=100))
    meter.charge_response(100)
    with pytest.raises(LimitReached, match=r"at least 105 bytes.* is 100;"):
        meter.charge_response(5)


def test_zero_is_no_limit():
    meter = Meter(Budget())
    meter.charge_keys(1 << 40)
    meter.charge_response(1 << 50)
    assert (meter.keys, meter.response_bytes) == (1 << 40, 1 << 50)


def test_a_key_in_a_response_counts_with_its_value_and_its_numbers():
    kvs = [KeyValue(b"ab", 2, 2, 1, b"xyz"), KeyValue(b"c", 3, 3, 1)]
    assert response_bytes(kvs) == 6 + 2 * KV_OVERHEAD_BYTES
