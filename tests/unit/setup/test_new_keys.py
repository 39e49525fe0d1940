"""Tests that a new CA never certifies an old key, wherever a rotation is interrupted."""

from __future__ import annotations

import os
import ssl
import struct
import time
from contextlib import suppress

import pytest

from tests.unit.setup.hosts import state, verifies
from zetcd.common.keys import authority
from zetcd.setup.credentials import renew_certificates, write_credentials
from zetcd.setup.host import FileMode, Host
from zetcd.setup.secret import next_stage_secret

NAMES = ("peer", "server", "root", "standby")


def certified_keys(host):
    """Return the keys, after checking that OpenSSL can use each with its certificate."""
    keys = [host.directory / f"{name}.key" for name in NAMES]
    for each in keys:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(each.with_suffix(".crt"), each)
    return {authority.key_pem(authority.load_key(each.read_bytes())) for each in keys}


@pytest.fixture
def old_keys(host):
    (host.directory / "standby.env").touch()
    renew_certificates(host, *state(host), time.time())
    return certified_keys(host)


@pytest.mark.slow
def test_every_interruption_leaves_usable_pairs_and_the_keys_end_up_new(
    host, old_keys, monkeypatch
):
    (secret, config), now, rename = state(host), time.time(), os.replace
    files = [host.directory / f"{name}.{kind}" for name in NAMES for kind in ("crt", "key")]
    owner = os.geteuid() or 4711
    for each in files:
        os.chown(each, owner, -1)

    def rename_and_stop(source, target):
        rename(source, target)
        raise KeyboardInterrupt

    def completes():
        certified_keys(host)
        assert verifies(host.directory, "peer-ca.crt", "peer.crt")
        with suppress(KeyboardInterrupt):
            write_credentials(host, secret, config, now)
            return True
        return False

    monkeypatch.setattr(os, "replace", rename_and_stop)
    for _ in range(3):
        secret = next_stage_secret(secret, now)
        assert any(completes() for _ in range(40))
    assert not certified_keys(host) & old_keys
    for each in files:
        assert each.read_text().count("-----BEGIN") == 1
        assert (each.lstat().st_uid, each.lstat().st_mode & 0o777) == (owner, 0o600)


def test_an_old_key_is_not_certified_if_it_returns_or_has_lost_its_certificate(host, old_keys):
    (secret, config), now = state(host), time.time()
    switched = next_stage_secret(next_stage_secret(secret, now), now)
    (host.directory / "peer.crt").unlink()
    renew_certificates(host, switched, config, now)
    (host.directory / "root.key").write_bytes(min(old_keys))
    renew_certificates(host, switched, config, now)
    assert not certified_keys(host) & old_keys


def test_an_applications_group_can_read_its_new_key(tmp_path):
    modes = {tmp_path / "client.crt": 0o644, tmp_path / "client.key": 0o640}
    for path, mode in modes.items():
        path.write_text("old")
        path.chmod(mode)
    Host.of(tmp_path).write_pair(tmp_path / "client.crt", b"public", b"secret", FileMode.EVERYBODY)
    assert {each: each.stat().st_mode & 0o777 for each in tmp_path.iterdir()} == modes


@pytest.mark.parametrize("mode", [None, 0o400, 0o644, 0o660])
def test_an_applications_key_starts_private_and_keeps_its_owner_and_mode(tmp_path, mode):
    key, certificate, owner = tmp_path / "client.key", tmp_path / "client.crt", os.geteuid() or 4711
    existing = key if mode else certificate
    existing.write_text("old")
    existing.chmod(mode or 0o644)
    os.chown(existing, owner, -1)
    Host.of(tmp_path).write_pair(certificate, b"public", b"secret", FileMode.EVERYBODY)
    assert (key.stat().st_uid, key.stat().st_mode & 0o777) == (owner, mode or 0o600)


def test_an_applications_key_keeps_its_access_control_list(tmp_path):
    key, name = tmp_path / "client.key", "system.posix_acl_access"
    key.write_text("old")
    # These are the entries for the owner, one more reader, the group, the mask and all others.
    entries = ((1, 6, -1), (2, 4, 4711), (4, 0, -1), (16, 4, -1), (32, 0, -1))
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
    try:
        os.setxattr(key, name, acl)
    except OSError:
        pytest.skip("the file system has no access control lists")
    Host.of(tmp_path).write_pair(tmp_path / "client.crt", b"public", b"secret", FileMode.EVERYBODY)
    assert os.getxattr(key, name) == acl
