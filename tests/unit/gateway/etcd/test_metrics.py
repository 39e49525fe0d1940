"""Tests for the metrics that an etcd gateway reports on /metrics."""

from __future__ import annotations

from tests.doubles.clock import ManualClock
from tests.unit.telemetry.metrics.values import count_of, value_of
from zetcd.errors import Code
from zetcd.gateway.etcd.endpoints import HealthMetrics
from zetcd.gateway.etcd.methods import etcd_methods
from zetcd.gateway.etcd.metrics import (
    ClientVersions,
    call_metrics,
    code_name,
    health_metrics,
    identity_metrics,
    zero_call_metrics,
)
from zetcd.gateway.transport.grpc import Head
from zetcd.telemetry.metrics import exposition


def test_codes_have_the_names_of_go() -> None:
    assert [code_name(each) for each in (Code.OK, Code.CANCELED, Code.INVALID_ARGUMENT)] == [
        "OK",
        "Canceled",
        "InvalidArgument",
    ]


def test_calls_by_method_and_status() -> None:
    methods = etcd_methods()
    put = methods["/etcdserverpb.KV/Put"]
    put.metrics.started = 3
    put.metrics.handled[Code.OK] = 2
    found = call_metrics(methods.values())
    labels = ("unary", "etcdserverpb.KV", "Put")
    assert value_of(found, "grpc_server_started_total", *labels) == 3
    assert value_of(found, "grpc_server_handled_total", *labels, "OK") == 2
    assert {each.labels[:3] for each in found} == {labels}, "what was never called is not reported"


def test_every_series_is_there_from_the_start() -> None:
    methods = etcd_methods()
    zeros = zero_call_metrics(methods.values())
    assert len(zeros) == len(methods) * (3 + len(Code))
    assert all(each.value == 0 for each in zeros)
    text = exposition(zeros).decode()
    watch = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"'
    assert f"grpc_server_started_total{{{watch}}} 0" in text
    assert f'grpc_server_handled_total{{grpc_code="Unavailable",{watch}}} 0' in text


def test_calls_are_counted_by_the_version_that_clients_name() -> None:
    methods = etcd_methods()
    put, watch = methods["/etcdserverpb.KV/Put"], methods["/etcdserverpb.Watch/Watch"]
    versions = ClientVersions()
    for head in (
        Head(put, (("client-api-version", "3.6.14"),), ""),
        Head(put, (), ""),
        Head(watch, (("client-api-version", "3.6.14"),), ""),
    ):
        versions.count(head)
        versions.count(head)
    found = versions.samples()
    versions.count(Head(put, (("client-api-version", "3.6.14"),), ""))
    name = "etcd_server_client_requests_total"
    assert [
        value_of(found, name, *labels)
        for labels in (("unary", "3.6.14"), ("unary", "unknown"), ("stream", "3.6.14"))
    ] == [2, 2, 2]
    assert value_of(versions.samples(), name, "unary", "3.6.14") == 3


def test_a_client_cannot_make_any_number_of_series() -> None:
    put = etcd_methods()["/etcdserverpb.KV/Put"]
    versions = ClientVersions()
    for number in range(2_500):
        versions.count(Head(put, (("client-api-version", f"{number}" * 50),), ""))
    found = versions.samples()
    assert len(found) < 40
    assert sum(each.value for each in found) == 2_500
    assert max(len(each.labels[1]) for each in found) <= 32


def test_times_are_reported_where_they_are_measured() -> None:
    methods = etcd_methods()
    put = methods["/etcdserverpb.KV/Put"]
    name, labels = "grpc_server_handling_seconds", ("unary", "etcdserverpb.KV", "Put")
    put.metrics.started = 1
    assert name not in {each.name for each in call_metrics(methods.values())}
    clock = ManualClock()
    methods = etcd_methods(clock.now)
    put = methods["/etcdserverpb.KV/Put"]
    began_at = put.metrics.begin()
    clock.advance(0.03)
    put.metrics.end(Code.OK, began_at)
    found = call_metrics(methods.values())
    assert (value_of(found, name, *labels), count_of(found, name, *labels)) == (0.03, 1)
    lines = exposition(found).decode()
    braces = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"'
    assert f'{name}_bucket{{{braces},le="0.025"}} 0' in lines
    assert f'{name}_bucket{{{braces},le="0.05"}} 1' in lines
    zeros = zero_call_metrics(methods.values())
    assert count_of(zeros, name, *labels) == 0
    assert sum(each.name == name for each in zeros) == len(methods)


def test_health() -> None:
    health = HealthMetrics(success=2, failures=1)
    health.record("readyz", "non_learner", is_good=False)
    found = health_metrics(health)
    assert value_of(found, "etcd_server_health_success") == 2
    assert value_of(found, "etcd_server_health_failures") == 1
    assert value_of(found, "etcd_server_healthcheck", "readyz", "non_learner") == 0
    counted = value_of(found, "etcd_server_healthchecks_total", "readyz", "non_learner", "error")
    assert counted == 1


def test_identity() -> None:
    found = identity_metrics("3.6.14", 0xAB, has_cluster_version=True)
    assert value_of(found, "etcd_server_version", "3.6.14") == 1
    assert value_of(found, "etcd_cluster_version", "3.6") == 1
    assert value_of(found, "etcd_server_id", "ab") == 1
    assert len(identity_metrics("3.6.14", 1, has_cluster_version=False)) == 2
