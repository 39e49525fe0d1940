"""Checks how zetcdctl treats endpoints without a scheme, and members without TLS."""

from __future__ import annotations

import json

import pytest

from tests.waiting import PATIENCE_SECONDS
from zetcd import testing
from zetcd.client import Client
from zetcd.commands.zetcdctl import cli
from zetcd.commands.zetcdctl.main import run
from zetcd.common.version import PREVIOUS_RELEASE
from zetcd.messages.cluster import AlarmMember, AlarmType

pytestmark = pytest.mark.integration

TIMEOUTS = (f"--dial-timeout={PATIENCE_SECONDS}s", f"--command-timeout={PATIENCE_SECONDS}s")


@pytest.fixture
def member():
    with testing.Cluster() as cluster:
        yield cluster.members[0]


def test_every_command_finds_the_etcd_api_without_a_scheme(member):
    flags = ["--endpoints", member.http_endpoint.removeprefix("http://"), *TIMEOUTS]
    for each in ("put k v", "user add ada:secret", "user delete ada"):
        assert run([*flags, *each.split()]) == 0, each


def test_a_member_without_tls_is_reported_without_getting_the_password(member, monkeypatch, capfd):
    """The member's advertised URL stands for another machine's. The typed one names localhost."""
    monkeypatch.setattr(cli, "is_local", lambda url: "localhost" in url)
    own = member.http_endpoint.replace("127.0.0.1", "localhost")
    flags = ["--endpoints", own, "--insecure-skip-tls-verify", "--user=root:secret", *TIMEOUTS]

    def health():
        code = run([*flags, "endpoint", "health", "--cluster", "-w", "json"])
        (row,) = json.loads(capfd.readouterr().out)
        return code, row["endpoint"], row["health"], "NOSPACE" in row.get("error", "")

    assert run([*flags, "user", "add", "root:secret"]) == run([*flags, "auth", "enable"]) == 0
    capfd.readouterr()
    assert health() == (0, member.http_endpoint, True, False)
    assert run([*flags, "endpoint", "status", "--cluster"]) == 1
    assert f"status of endpoint {member.http_endpoint} " in capfd.readouterr().err
    with Client(member.endpoint, user="root", password="secret", timeout=60) as client:
        client.alarm_activate(AlarmMember(1, AlarmType.NOSPACE))
    assert health() == (1, member.http_endpoint, False, True)


def test_downgrade_names_its_only_target_over_both_protocols(capfd):
    with testing.Cluster() as cluster:
        for endpoint in (cluster.endpoints, cluster.http_endpoints):
            for target in ("0.3", "nonsense"):
                assert run(["--endpoints", endpoint, "downgrade", "enable", target])
                assert PREVIOUS_RELEASE in capfd.readouterr().err, (endpoint, target)
