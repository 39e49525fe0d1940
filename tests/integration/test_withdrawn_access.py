"""Tests each procedure that withdraws access with copies of the files that it withdrew."""

from __future__ import annotations

import shutil
import socket
import ssl
import time
from pathlib import Path

import jwt
import pytest

from tests.integration import sites
from tests.integration.cluster import wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.common.keys import authority
from zetcd.errors import AuthFailed, InvalidAuthToken, PermissionDenied
from zetcd.runtime.tls.peer_hosts import PROTOCOL

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

site = sites.site


def is_trusted(port, identity):
    """Return whether a port accepts a certificate. In TLS 1.2, the handshake itself gives the answer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(["h2", PROTOCOL])
    context.load_cert_chain(f"{identity}.crt", f"{identity}.key")
    with socket.create_connection(("127.0.0.1", port), 60) as plain:
        try:
            context.wrap_socket(plain).close()
        except ssl.SSLError, ConnectionError:
            return False
    return True


def answers(site, members, machines, application):
    """Return the distinct answers of the members to the certificates in the given directories."""
    uses = [(0, f"{application}/client"), (0, f"{application}/anonymous")]
    uses += [use for each in machines for use in ((0, f"{each}/root"), (1, f"{each}/peer"))]
    return {is_trusted(site.ports[name] + port, each) for name in members for port, each in uses}


def read_with_token(site, key_file):
    with site.client("a") as root:
        claims = {"username": "root", "revision": root.auth_status().auth_revision}
    token = jwt.encode(
        claims | {"exp": int(time.time()) + 600}, Path(key_file).read_text(), "ES256"
    )
    options = ClientOptions(curve=CurveOptions(server_keys_file="a/members.pub"), timeout=30)
    with Client(f"tcp://127.0.0.1:{site.ports['a'] + 3}", options=options, token=token) as client:
        client.get(b"key")


def rotate(site, members):
    for stage in ("begin", "switch", "finish"):
        for name in members:
            wait_until(lambda: all(each.counts for each in site.members()), "all members count")
            source = "a/join.secret" if stage == "begin" and name != "a" else ""
            assert "rotate again" not in site.type(name, f"rotate {stage} {source}")
            site.stop(name)
            site.start(name)
        if stage == "begin":
            site.type("a", "grant shop --prefix /shop/")


def test_no_copied_key_works_after_a_replacement_and_a_rotation(site):
    site.join("b")
    site.join("c")
    site.type("a", "grant shop --prefix /shop/")
    site.stop("c")
    wait_until(lambda: [e.state for e in site.members()] == ["ok", "ok", "missing"], "c is missed")
    site.join("d", "--replace c")
    for each in (*"abcd", "shop"):
        shutil.copytree(each, f"old-{each}", ignore=shutil.ignore_patterns("data*"))
    copies = [f"old-{each}" for each in "abcd"]
    # The replacement alone withdraws nothing.
    assert answers(site, "abd", copies, "old-shop") == {True}
    read_with_token(site, "old-c/token.key")

    rotate(site, "abd")

    assert answers(site, "abd", "abd", "shop") == {True}
    assert answers(site, "abd", copies, "old-shop") == {False}
    read_with_token(site, "a/token.key")
    with pytest.raises(InvalidAuthToken):
        read_with_token(site, "old-c/token.key")
    site.type("c", "join old-c/join.secret --dir new", "predates a key rotation")
    old_keys = {each.read_bytes() for each in Path().glob("old-*/*.key")}
    for key in (each for name in (*"abd", "shop") for each in Path(name).glob("*.key")):
        assert key.read_bytes() not in old_keys, key
        if key.with_suffix(".crt").exists():
            authority.load_pair(key.with_suffix(".crt").read_bytes(), key.read_bytes())
    # As the manual says, the password remains.
    with site.native_shop("a") as shop:
        shop.get(b"/shop/1")


def test_a_deleted_user_stays_out_when_its_name_is_reused_after_a_rotation(site):
    site.type("a", "grant shop --prefix /shop/")
    shutil.copytree("shop", "old")
    with (
        site.client("a") as root,
        site.client("a", "old/client") as old,
        site.native_shop("a") as native,
    ):
        for each in (old, native):
            each.put(b"/shop/1", b"before")
        root.user_delete("shop")
        for each in (old, native):
            with pytest.raises((PermissionDenied, AuthFailed)):
                each.put(b"/shop/1", b"after")
        root.role_delete("shop")

    rotate(site, "a")

    assert (answers(site, "a", (), "shop"), answers(site, "a", (), "old")) == ({True}, {False})
    with pytest.raises(ValueError, match="does not match"):
        authority.load_pair(
            Path("shop/client.crt").read_bytes(), Path("old/client.key").read_bytes()
        )
    shutil.copy("old/password", "shop")
    with pytest.raises(AuthFailed), site.native_shop("a") as native:
        native.get(b"/shop/1")
