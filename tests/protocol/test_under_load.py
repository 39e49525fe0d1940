"""Tests that busy clients keep their locks while their member is partitioned, frozen or unreachable."""

from __future__ import annotations

import pytest

from bench.systems.network import in_own_process, network_missing
from protocol.conformance.__main__ import PYTHON
from protocol.conformance.matrix import clients_here
from protocol.conformance.under_load import load_all
from tests.integration.standby.scene import etcd_program

# The drivers and etcd may have to be built first.
pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(autouse=True)
def _namespaces():
    if reason := network_missing():
        pytest.skip(reason)


def test_every_client_leaves_a_failed_member_in_time():
    assert in_own_process(load_all, {"python": PYTHON, **clients_here()}) == 0


def test_the_python_client_leaves_a_failed_member_of_etcd_in_time():
    assert in_own_process(load_all, {"python": PYTHON}, str(etcd_program())) == 0
