"""Tests TLS, users, limits, disk encryption, archive encryption and the native protocol together."""

import re

import pytest

from tests.kubernetes.operator.managed import NEXT_VERSION
from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored, started

pytestmark = pytest.mark.kubernetes


def create_secrets(namespace, directory):
    """Create the keys as described in the manual, and return the spec fields that refer to them."""
    run = namespace.rig.run
    (directory / "keys").write_text(run("openssl", "rand", "-base64", "32").stdout)
    recipient = re.search(r"age1\w+", run("zetcd", "backup", "key", directory / "identity").stdout)
    run("zetcd", "keys", "members", "shop", cwd=directory)
    files = {
        "disk": ["keys"],
        "identity": ["identity"],
        "native": ["members.key", "clients.pub=shop.pub"],
    }
    for name, entries in files.items():
        options = (f"--from-file={each}" for each in entries)
        namespace.kubectl("create", "secret", "generic", name, *options, cwd=directory)
    namespace.apply(archive_claim())
    return {
        "encryption": {"keys": {"name": "disk"}},
        "native": {"keys": {"name": "native"}},
        "backup": BACKUP | {"recipients": [recipient[0]], "identity": {"name": "identity"}},
    }


def turn_users_on(main):
    for command in (
        "user add root --no-password",
        "user grant-role root root",
        "role add shop",
        "role grant-permission shop readwrite /orders/ --prefix",
        "user add shop --no-password",
        "user grant-role shop shop",
        "auth enable",
        "limit set prefix /orders/ --keys 1",
    ):
        main.zetcdctl(*command.split())


@pytest.mark.usefixtures("operator")
def test_a_lost_volume_an_upgrade_and_a_restore_keep_users_and_limits(
    main, namespace, rig, writer, tmp_path
):
    def as_shop(*arguments):
        endpoint = f"--endpoints=tcp://main.{namespace.name}.svc:2382"
        keys = ("--cacert=members.pub", "--cert=shop.pub", "--key=shop.key")
        options = ("--command-timeout=60s", "--dial-timeout=60s")
        done = rig.run("zetcdctl", endpoint, *keys, *options, *arguments, cwd=tmp_path, check=False)
        return done.stdout + done.stderr

    client = started(main, writer, **create_secrets(namespace, tmp_path))
    turn_users_on(main)
    assert as_shop("put", "/orders/1", "tea") == "OK\n"
    main.await_condition("BackedUp", "BackedUp")

    old = main.uids()
    main.survive(
        client,
        "volume deleted",
        lambda: main.delete_volumes(main.status["leader"]),
        lambda pods: main.uids(pods) != old,
    )
    main.survive(client, "upgrade", lambda: main.edit(version=NEXT_VERSION))
    client.stop()
    main.mark("last")
    as_shop("put", "/orders/1", "coffee")
    restored(main, lambda: main.edit(restore={"id": "tea", "at": {"mark": "last"}}))

    assert as_shop("get", "/orders/1", "--print-value-only") == "tea\n"
    assert "limit" in as_shop("put", "/orders/2", "cake")
    assert "permission denied" in as_shop("get", "other")
    client.check(main.endpoints)
