"""Checks that an encrypted standby replicates and replaces each type of source, or reports why it cannot.

Run these tests with `make suite NAME=test-sources`.
"""

from __future__ import annotations

import base64
import os
from contextlib import suppress
from dataclasses import replace

import pytest

from tests.compatibility.released import environment_of, is_in_history
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.standby.commands import expect
from tests.integration.standby.queries import leases_of, state_of
from tests.integration.standby.scene import PASSWORD, Etcd, Standby, Zetcd
from zetcd.client import Client
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.errors import ZetcdError
from zetcd.messages.cluster import DowngradeAction, DowngradeRequest
from zetcd.messages.lease import LeaseKeepAliveRequest

pytestmark = [pytest.mark.sources, pytest.mark.timeout(600)]

SECRET = b"a value that no file may show"


@pytest.fixture
def encrypted(tmp_path, monkeypatch):
    """Return the settings that enable disk encryption, and make the same key available to restores."""
    file = tmp_path / "disk.keys"
    file.write_bytes(base64.b64encode(b"k" * 32))
    monkeypatch.setenv(KEY_FILE_VARIABLE, str(file))
    return f'encryption-key-file = "{file}"\nencryption-required = true\n'


def cut_over(standby, text, *, check=False):
    """Run the cutover command until its output contains ``text``, and return that output."""
    return expect(text, standby.nodes[0].config, standby.origin.options, check=check)


def with_users(cluster):
    origin = Zetcd(cluster)
    with origin.client_at() as client:
        client.user_add("root", PASSWORD)
        client.role_add("root")
        client.user_grant_role("root", "root")
        client.auth_enable()
        origin.options = replace(origin.options, user="root", password=PASSWORD)
    with origin.client_at() as client:
        client.put(b"/seeded", SECRET)
    return origin


def logs_in(standby, user, password):
    try:
        with standby.client_of(standby.nodes[0], user=user, password=password) as client:
            return bool(client.get(b"/a", serializable=True).kvs)
    except ZetcdError:
        return False


def serves(origin):
    try:
        with origin.client_at() as client:
            return bool(client.get(b"/a").kvs)
    except ZetcdError:
        return False


def follow(standby):
    """Make one change of each kind and wait for it to replicate. Return the lease of the key ``/a``."""
    (node,) = standby.nodes
    with standby.origin.client_at() as client:
        lease, revoked = client.lease_grant(600).id, client.lease_grant(700).id
        client.put(b"/a", SECRET, lease=lease)
        client.put(b"/b", SECRET, lease=revoked)
        client.lease_revoke(revoked)
        revision = standby.origin.revision()
        standby.wait_caught_up(revision)
        client.compact(revision)
        client.user_add("later", "a later password")
        client.user_grant_role("later", "root")
    wait_until(lambda: leases_of(node) == {lease: 600}, "the leases are the source's")
    wait_until(lambda: state_of(node).compact_revision == revision, "the standby compacts")
    wait_until(lambda: logs_in(standby, "later", "a later password"), "the new user logs in")
    standby.wait_following()
    return lease


def take_over(standby, lease):
    revision = standby.origin.revision()
    said = cut_over(standby, f"7/7 Prove   2 keys match at revision {revision}")
    with standby.client() as client:
        assert client.call_any(LeaseKeepAliveRequest(lease)).ttl == 600
        answer = client.put(b"/a", b"new", prev_kv=True)
    assert (answer.header.revision, answer.prev_kv.value) == (revision + 1, SECRET)
    files = [each for each in standby.nodes[0].directory.rglob("*") if each.is_file()]
    assert files
    for file in files:
        # The member is running, so it may release a segment of its log.
        with suppress(FileNotFoundError):
            assert SECRET not in file.read_bytes(), f"{file} is unencrypted"
    return said


def test_an_etcd_is_followed_through_pass_to_and_replaced(tmp_path, encrypted):
    with Etcd(tmp_path / "etcd", is_secure=True) as etcd:
        etcd.client.put(b"/seeded", SECRET)
        with Standby(tmp_path / "zetcd", etcd, extra=encrypted) as standby:
            standby.pass_through()
            lease = follow(standby)
            direct = f'"source": "{etcd.members[0].hidden_url}", "revision"'
            wait_until(lambda: direct in standby.replicators[0].log(), "the watch is direct")
            assert "Now stop etcd" in take_over(standby, lease)
            etcd.kill()
            assert etcd.client.get(b"/a").kvs[0].value == b"new"


def test_only_an_etcd_whose_fence_is_weak_is_refused_near_its_quota(tmp_path):
    quota = 16 * 1024 * 1024
    with Etcd(tmp_path / "etcd", flags=[f"--quota-backend-bytes={quota}"]) as etcd:
        while (status := etcd.client.status()).db_size < 0.91 * quota:
            # Compaction forces a commit, which brings the reported size up to date.
            put = etcd.client.put(os.urandom(8), bytes(200_000))
            etcd.client.compact(put.header.revision, physical=True)
        with Standby(tmp_path / "zetcd", etcd) as standby:
            standby.pass_through()
            standby.wait_following()
            is_weak = status.version.startswith("3.5.")
            text = "MiB of its 16.0 MiB quota" if is_weak else "Ready for a cutover"
            cut_over(standby, text, check=True)


@pytest.mark.skipif(not is_in_history(), reason="needs the history of this repository")
def test_a_zetcd_source_that_is_prepared_to_go_back_is_refused(tmp_path):
    east = Cluster(tmp_path / "east", 1)
    east.nodes[0].environment = environment_of("0.12.0")
    with east, Standby(tmp_path / "west", Zetcd(east)) as standby:
        with Client(east.endpoints, timeout=PATIENCE_SECONDS) as client:
            client.call_any(DowngradeRequest(DowngradeAction.ENABLE, "0.3"))
        standby.wait_following()
        cut_over(standby, "cancel its downgrade")
