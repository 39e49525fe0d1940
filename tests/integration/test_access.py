"""Tests the credentials that `zetcd grant` writes, and the backup commands with a recovery file."""

from __future__ import annotations

import http.client
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.integration import sites
from tests.integration.cluster import wait_until
from zetcd.client import Client
from zetcd.core.archive.summary import last_proof
from zetcd.errors import AuthFailed, ExitCode, UserEmpty

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]
site = sites.site
ZETCD = (sys.executable, "-m", "zetcd")
ZETCDCTL = (sys.executable, "-m", "zetcd.commands.zetcdctl.main")


def post(site, identity, path, body, token="", agent="test"):
    """Call the JSON API, and return the status and the response."""
    context = ssl.create_default_context(cafile="a/ca.crt")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.load_cert_chain(f"{identity}.crt", f"{identity}.key")
    connection = http.client.HTTPSConnection("127.0.0.1", site.ports["a"], context=context)
    headers = {"User-Agent": agent} | ({"Authorization": token} if token else {})
    try:
        connection.request("POST", path, json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, response.readline().decode()
    finally:
        connection.close()


def run(site, program, line, typed=""):
    """Run a command as the first member's root user."""
    flags = f"--endpoints https://127.0.0.1:{site.ports['a']} --cacert a/ca.crt --cert a/root.crt --key a/root.key"
    environment = os.environ | {"ZETCD_ENCRYPTION_KEY_FILE": "a/disk.keys"}
    arguments = [*program, *line.split(), *flags.split()]
    return subprocess.run(
        arguments, input=typed, capture_output=True, text=True, env=environment, check=False
    )


def assert_json_clients_need_the_password(site):
    site.type("a", "grant shop --prefix /shop/")
    login = {"name": "shop", "password": Path("shop/password").read_text()}
    own, other = {"key": "L3Nob3AvMQ=="}, {"key": "L290aGVy"}
    assert post(site, "shop/client", "/v3/auth/authenticate", login)[0] == 400
    token = json.loads(post(site, "shop/anonymous", "/v3/auth/authenticate", login)[1])["token"]
    assert post(site, "shop/anonymous", "/v3/kv/put", own, token)[0] == 200
    assert post(site, "shop/anonymous", "/v3/kv/put", other, token)[0] == 403
    for path, body in {
        "/v3/kv/range": own,
        "/v3/kv/put": own,
        "/v3/kv/deleterange": own,
        "/v3/kv/txn": {"success": [{"request_range": own}]},
        "/v3/watch": {"create_request": own},
        "/v3/lease/grant": {"TTL": 60},
        "/v3/maintenance/snapshot": {},
    }.items():
        assert UserEmpty.text in post(site, "shop/anonymous", path, body)[1], path
    for agent, status in (("test", 401), ("Patroni/3.0.2", 200)):
        answer = post(site, "shop/anonymous", "/v3/lease/keepalive", {"ID": 1}, "expired", agent)
        assert (answer[0], json.loads(answer[1])["error"]["code"]) == (status, 16)
    with site.client("a", "shop/anonymous") as client, pytest.raises(UserEmpty):
        client.get(b"/shop/1")


def assert_a_second_directory_works_as_printed():
    printed = subprocess.run(
        [*ZETCD, "grant", "shop", "--prefix=/shop/", "--out=again", "--dir=a"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    (copy,) = re.findall(r"cp FIRST_DIRECTORY.*", printed)
    subprocess.run(shlex.split(copy.replace("FIRST_DIRECTORY", "shop")), check=True)
    with Client.from_directory("again", timeout=60) as client:
        assert client.get("/shop/1").count == 1


def assert_administrators_can_log_in(site):
    for _ in range(2):
        site.type("a", "grant ann --admin")
    site.type("a", "grant ann --prefix /shop/", "different permissions")
    site.type("a", "grant shop --admin", "different permissions")
    for flags in ("", "--admin --prefix /", "--admin --read-only"):
        site.type("a", f"grant bob {flags}", "specify either --prefix")
    with site.client("a", "ann/anonymous") as ann:
        for guess in ("", "root"):
            with pytest.raises(AuthFailed):
                ann.authenticate("root", guess)
        ann.authenticate("ann", Path("ann/password").read_text())
        ann.user_add("robot", no_password=True)
        for name, fails in (("root", False), ("robot", True)):
            done = run(site, ZETCDCTL, f"user passwd {name} --interactive=false", "secret\n")
            assert (done.returncode, "cannot log in" in done.stderr) == (int(fails), fails)
        ann.authenticate("root", "secret")
        ann.user_delete("ann")
    site.type("a", "grant ann --admin", "may have been revoked")


def assert_a_proof_needs_the_archived_keys(site):
    site.archive("a")
    shutil.copytree("archive", "copy")
    done = run(site, ZETCD, "backup prove copy --identity recovery.secret")
    assert (done.returncode, "--archive copy" in done.stderr) == (0, True), done.stderr
    get = [*ZETCD, "backup", "get", "copy", "/shop/1", "--identity", "recovery.secret"]
    assert b"/shop/1" in subprocess.run(get, capture_output=True, check=True).stdout
    shutil.rmtree("copy/setup")
    piped = "backup prove copy --identity /dev/stdin --encryption-key-file a/disk.keys"
    done = run(site, ZETCD, piped, Path("recovery.secret").read_text())
    assert (done.returncode, "setup/" in done.stderr) == (ExitCode.FAILED, True), done.stderr
    assert last_proof(f"proofs/{e.name}" for e in Path("copy").glob("*/proofs/*"))[1] == 0


def assert_a_proof_is_due_now_and_then_every_90_days(site):
    def metric(name):
        with urlopen(f"http://127.0.0.1:{site.ports['a'] + 2}/metrics") as response:
            found = re.search(rf"(?m)^zetcd_backup_{name}\S* (\S+)", response.read().decode())
        return found and float(found[1])

    wait_until(lambda: metric("proof_interval_seconds") == 90 * 86_400, "the interval is reported")
    assert metric("proved_time_seconds") == 0


def test_credentials_and_proofs_on_one_member(site):
    """The checks share a member, because starting one takes longer than any of them."""
    assert_json_clients_need_the_password(site)
    assert_a_second_directory_works_as_printed()
    assert_administrators_can_log_in(site)
    assert_a_proof_needs_the_archived_keys(site)
    assert_a_proof_is_due_now_and_then_every_90_days(site)
