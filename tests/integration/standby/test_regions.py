"""Tests disasters, rehearsals, network latency and aging certificates across two regions.

One region runs a zetcd primary and the other runs its standby. Each has a replicator.
"""

from __future__ import annotations

import re
import shutil
from contextlib import closing
from dataclasses import replace

import pytest

from bench.systems.network import Line, Network, in_own_process, network_missing
from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.standby.commands import STANDBY, expect, typed
from tests.integration.standby.scene import PASSWORD, Process, Standby, Zetcd
from zetcd.client import Client
from zetcd.client.web import TlsOptions
from zetcd.common.revisions import Recovery
from zetcd.core.standby import FORCED_REVISIONS
from zetcd.errors import IsStandby, LeaseNotFound
from zetcd.health.verdict import Severity
from zetcd.messages.standby import StandbyQuery
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.lone_member import force_single_member
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.promotion import promote
from zetcd.standby.source import SourceOptions

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def wait_verdict(node, holds, what):
    wait_until(lambda: (status := node.status()) and status.verdict and holds(status.verdict), what)


def wait_critical(code, *nodes):
    for node in nodes:
        wait_verdict(
            node,
            lambda v: (code, Severity.CRITICAL) in [(e.code, e.severity) for e in v.findings],
            code,
        )


def wait_source_lost(node):
    wait_verdict(
        node, lambda verdict: verdict.standby and verdict.standby.is_source_lost, "the loss"
    )


def put(node, key=b"key", **login):
    with Client(node.endpoint, timeout=PATIENCE_SECONDS, **login) as client:
        return client.put(key, b"").header.revision


def test_a_standby_replaces_its_lost_primary_which_stops_when_it_returns(tmp_path):
    with Cluster(tmp_path / "east", 1) as east, Standby(tmp_path / "west", Zetcd(east)) as west:
        (old,), (new,) = east.nodes, west.nodes
        with Client(old.endpoint, timeout=PATIENCE_SECONDS) as client:
            lease = client.lease_grant(600).id
            client.put(b"lock", b"", lease=lease)
        west.wait_caught_up()
        with pytest.raises(IsStandby):
            put(new)
        # The primary is recovered, and is lost before its standby has been seeded again.
        old.kill()
        force_single_member(MemberPaths.of_config(old.config), Recovery(above=1))
        west.replicators[0].kill()
        old.start_serving()
        seen = put(old)
        old.kill()
        west.start_replicator()
        wait_source_lost(new)
        lines = []
        promote(new.config, lines.append, loses_writes=True)
        assert int(re.search(r"(\d+) s ago", "".join(lines))[1]) >= 5
        assert put(new) > seen > FORCED_REVISIONS
        with west.client() as client, pytest.raises(LeaseNotFound):
            client.keep_alive_once(lease)
        old.start()
        wait_critical("primary-replaced", old, new)
        wait_verdict(old, lambda verdict: verdict.standby, "the old primary is demoted")
        with pytest.raises(IsStandby):
            put(old)


def test_neither_a_rehearsal_nor_an_empty_standby_stops_the_primary(tmp_path):
    with Cluster(tmp_path / "east", 1) as east, Standby(tmp_path / "west", Zetcd(east)) as west:
        (primary,), (other,) = east.nodes, west.nodes
        west.wait_caught_up(put(primary))
        archives_and_proves(other, tmp_path / "archive")
        primary.kill()
        wait_source_lost(other)
        rehearsal = (*STANDBY, "promote", other.config_path, "--lose-writes", "--rehearsal")
        code, said = typed(*rehearsal, "--bump-revision=5")
        assert (code, str(FORCED_REVISIONS) in said) == (2, True)
        assert typed(*rehearsal, "--bump-revision=1500000000")[0] == 0
        assert 1_500_000_000 < put(other) < 1_500_001_000
        # An interrupted promotion leaves the same state, so a second run must not imply that the source is dealt with.
        code, said = typed(*STANDBY, "promote", other.config_path, "--lose-writes")
        assert (code, "not be stopped" in said) == (0, True)
        primary.start()
        # If a replicator were going to stop the cluster, it would put it on hold before reporting the conflict.
        wait_critical("two-primaries", primary, other)
        assert put(primary)

        other.stop()
        west.replicators[0].kill()
        shutil.rmtree(other.data_dir)
        other.start()
        with Process(tmp_path / "replicator.log") as replicator:
            replicator.run(*STANDBY, "run", primary.config_path, *Zetcd(west).source_flags())
            wait_critical("two-primaries", other, primary)
            assert put(primary)


def archives_and_proves(node, place):
    place.mkdir()
    backup, cluster = (*STANDBY[:-1], "backup"), ("--endpoints", node.endpoint)
    for words in (
        ("run", node.config_path, "--to", place, "--once"),
        ("mark", place, "here", "--wait", "0", *cluster),
        ("prove", place, *cluster),
    ):
        code, said = typed(*backup, *words)
        assert code == 0, said


def secured(cluster, server, tls):
    """Return a source for a cluster that presents the ``server`` certificate. Clients connect with ``tls``."""
    origin = Zetcd(cluster)
    origin.scheme = "https"
    urls = tuple(each.replace("http:", "https:") for each in origin.options.endpoints)
    origin.options = SourceOptions(urls, tls, "root", PASSWORD)
    origin.tls_settings = (
        f'[client-transport-security]\nclient-cert-auth = true\ncert-file = "{server.certificate}"\n'
        f'key-file = "{server.key}"\ntrusted-ca-file = "{tls.ca_file}"\n'
    )
    return origin


def test_a_replicator_beside_a_primary_reloads_its_certificate_and_stops_its_own_cluster(tmp_path):
    authority = Authority(tmp_path / "certificates")
    server, good = authority.issue("server", addresses=("127.0.0.1",)), authority.issue("client")
    bad = Authority(tmp_path / "foreign", "foreign").issue("client")
    tls = TlsOptions(
        ca_file=str(authority.file), cert_file=str(good.certificate), key_file=str(good.key)
    )
    audit = tmp_path / "audit.log"
    east = Cluster(tmp_path / "east", 1, f'bcrypt-cost = 4\n[audit]\nfile = "{audit}"\n')
    (old,), origin = east.nodes, secured(east, server, tls)
    old.config_path.write_text(
        old.config_path.read_text().replace("http:", "https:") + origin.tls_settings
    )
    with (
        east,
        Standby(tmp_path / "west", origin) as west,
        Process(tmp_path / "back.log") as replicator,
    ):
        (new,) = west.nodes
        back = secured(
            west, server, replace(tls, cert_file=str(bad.certificate), key_file=str(bad.key))
        )
        replicator.run(*STANDBY, "run", old.config_path, *back.source_flags())
        users_are_copied_without_a_snapshot(old, west, audit)

        wait_verdict(old, lambda verdict: verdict.replicators, "the replicator has tried")
        expect("would be unable to replicate", new.config, origin.options, check=True)
        shutil.copy(good.certificate, bad.certificate)
        shutil.copy(good.key, bad.key)
        wait_verdict(old, lambda v: any(each.reaches for each in v.replicators), "it has reloaded")
        expect("Ready for a cutover", new.config, origin.options, check=True)

        old.kill()
        wait_source_lost(new)
        promote(new.config, print, loses_writes=True)
        west.replicators[0].kill()
        old.start()
        wait_critical("primary-replaced", old, new)
        wait_verdict(old, lambda verdict: verdict.standby, "the old primary is demoted")


def users_are_copied_without_a_snapshot(primary, standby, audit):
    with Client(primary.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.user_add("root", PASSWORD)
        client.user_grant_role("root", "root")
        client.auth_enable()
    with Client(standby.nodes[0].endpoint, timeout=PATIENCE_SECONDS) as anybody:
        wait_until(lambda: anybody.auth_status().is_enabled, "the users are copied")
    standby.wait_caught_up(put(primary, user="root", password=PASSWORD))
    wait_until(lambda: "Users" in audit.read_text(), "the copy is audited")
    assert "Snapshot" not in audit.read_text().partition("UserAdd")[2]


def entries_for_leased_puts(directory, count):
    """Return how many log entries a high-latency standby uses to replicate puts that each have a new lease."""
    with Network() as network:
        far = network.machine()
        with Cluster(directory / "east", 1, machines=[far]) as east:
            (node,), origin = east.nodes, Zetcd(east)
            origin.options = SourceOptions((f"http://{node.host}:{node.client_port}",))
            with Standby(directory / "west", origin) as west, west.client() as own:
                west.wait_caught_up(put(node))
                network.set_line(network.home, far, Line(round_trip_ms=400))
                before = own.status().raft_index
                with (
                    far.entered(),
                    Client(origin.options.endpoints, timeout=PATIENCE_SECONDS) as near,
                ):
                    for number in range(count):
                        near.put(b"%d" % number, b"", lease=near.lease_grant(600).id)
                west.wait_caught_up()
                with closing(MemberSocket(west.nodes[0].config)) as member:
                    leases = member.request(
                        StandbyQuery(wants_leases=True), PATIENCE_SECONDS
                    ).leases
                assert [each.granted_ttl for each in leases] == [600] * count
                return own.status().raft_index - before


def test_leases_share_round_trips_to_a_distant_source(tmp_path):
    if reason := network_missing():
        pytest.skip(reason)
    assert in_own_process(entries_for_leased_puts, tmp_path, 100) < 70
