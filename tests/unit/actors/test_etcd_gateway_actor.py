"""Tests for how configuration settings map to the transport options of the etcd API."""

from __future__ import annotations

from dataclasses import replace

from zetcd.actors.etcd_gateway_actor import with_client_limits
from zetcd.config import Config
from zetcd.gateway.transport.grpc import TransportOptions


def test_limits_are_those_of_the_configuration() -> None:
    config = replace(
        Config(),
        max_concurrent_streams=7,
        grpc_keepalive_min_time=1.0,
        grpc_keepalive_interval=2.0,
        grpc_keepalive_timeout=3.0,
    )
    found = with_client_limits(config, TransportOptions())
    assert found.streams_max == 7
    assert (found.ping_interval_min, found.keepalive_interval) == (1.0, 2.0)
    assert found.keepalive_timeout == 3.0


def test_zero_is_the_default_of_grpc() -> None:
    config = replace(
        Config(),
        max_concurrent_streams=0,
        grpc_keepalive_min_time=0.0,
        grpc_keepalive_interval=0.0,
        grpc_keepalive_timeout=3.0,
    )
    found = with_client_limits(config, TransportOptions())
    assert found.streams_max == 2**32 - 1
    assert found.ping_interval_min == 300.0
    assert (found.keepalive_interval, found.keepalive_timeout) == (7200.0, 20.0)
