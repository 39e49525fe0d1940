"""Tests that the watch, the lease and the lock of every client outlast the replacement of all members."""

import asyncio
import contextlib
import subprocess
import sys
import time

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.driver import Driver
from protocol.conformance.matrix import built, clients_here
from protocol.conformance.party import insist
from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.common.keys.curve import write_keys
from zetcd.errors import ZetcdError

#: Clients ask for the members once a minute.
PAUSE_SECONDS = 65
TTL_SECONDS = 15


class Scene:
    """A cluster with a login, whose members are replaced."""

    def __init__(self, stack, directory, is_encrypted):
        self.keys, self.flags, self._settings = {}, ["--user=root:secret"], ""
        self._scheme = "https" if is_encrypted else "http"
        self.tls_flags = []
        if is_encrypted:
            write_keys(directory, "member")
            authority = Authority(directory)
            issued = authority.issue("member", addresses=("127.0.0.1",))
            self.keys = {"server_keys_file": f"{directory}/member.pub"}
            self.tls_flags = [f"--cacert={authority.file}"]
            self._settings = (
                f'native-key-file = "{directory}/member.key"\n[client-transport-security]\n'
                f'cert-file = "{issued.certificate}"\nkey-file = "{issued.key}"\n'
            )
        self.cluster = Cluster(directory, equip=self._equip)
        stack.push(self.cluster)
        self.cluster.start_missing()
        with self.client() as client:
            client.user_add("root", "secret")
            client.role_add("root")
            client.user_grant_role("root", "root")
            client.auth_enable()

    def _equip(self, node):
        node.parameters, node.settings = "bcrypt-cost = 4\n", self._settings
        node.client_scheme = self._scheme

    def client(self):
        options = ClientOptions(curve=CurveOptions(**self.keys))
        endpoints = [each.endpoint for each in self.cluster.running]
        return Client(
            endpoints, options=options, timeout=PATIENCE_SECONDS, user="root", password="secret"
        )

    def insist(self, call):
        def attempt():
            with contextlib.suppress(ZetcdError), self.client() as client:
                return call(client)

        return wait_until(attempt, "the cluster accepts the change")

    def replace(self, old):
        new = self.cluster.new_node()
        new.write_config(extra=f'join = ["{old.peer_url}"]')
        added = self.insist(lambda x: x.member_add([new.peer_url], is_learner=True)).member.id
        new.start()
        self.insist(lambda x: x.member_promote(added))

        def remove(client):
            ids = [x.id for x in client.member_list().members if x.name == old.name]
            return not ids or client.member_remove(*ids)

        self.insist(remove)
        old.kill()


def command_line(stack, scene, endpoints, *arguments):
    program = [sys.executable, "-m", "zetcd.commands.zetcdctl.main", *scene.flags, *scene.tls_flags]
    command = [*program, "--endpoints", ",".join(endpoints), *arguments]
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    stack.callback(process.kill)
    return process


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_encrypted", [False, True], ids=["clear", "encrypted"])
def test_every_client_follows_three_replacements(is_encrypted, tmp_path):
    with contextlib.ExitStack() as stack:
        run = stack.enter_context(asyncio.Runner()).run
        drivers = {}
        for name, command in {"python": PYTHON, **clients_here()}.items():
            if (reason := run(built(command))).startswith("skipped"):
                pytest.skip(reason)
            assert not reason
            drivers[name] = driver = run(Driver.start(command))
            stack.callback(lambda driver=driver: run(driver.stop()))
        scene = Scene(stack, tmp_path, is_encrypted)
        founders = list(scene.cluster.nodes)
        login = {"user": "root", "password": "secret", "timeout_ms": 20_000, **scene.keys}
        for name, driver in drivers.items():
            run(insist(driver, "open", endpoints=scene.cluster.endpoints, **login))
            run(insist(driver, "watch", key="step"))
            run(insist(driver, "lock", key=f"locks/{name}", ttl=TTL_SECONDS))
        # These two use etcd's API.
        urls = [each.client_url for each in founders]
        watcher = command_line(stack, scene, urls, "watch", "step", "--rev=1")
        holder = command_line(stack, scene, urls, "lock", "locks/zetcdctl", f"--ttl={TTL_SECONDS}")
        assert holder.stdout.readline().startswith("locks/zetcdctl/")
        locks = scene.insist(lambda client: client.get_prefix("locks/")).kvs

        for old in founders:
            scene.replace(old)
            scene.insist(lambda client, old=old: client.put("step", old.name))
            time.sleep(PAUSE_SECONDS if old is not founders[-1] else TTL_SECONDS + 5)

        with scene.client() as client:
            assert client.get_prefix("locks/").kvs == locks
            count = client.get("step").kvs[0].version
            with client.watch("step", start_revision=1) as watch:
                history = [next(watch.events()).kv for _ in range(count)]
        for name, driver in drivers.items():
            events = run(insist(driver, "events", count=count))["events"]
            assert [int(x["revision"]) for x in events] == [x.mod_revision for x in history], name
            assert run(insist(driver, "is_held", key=f"locks/{name}"))["held"], name
            run(insist(driver, "unlock", key=f"locks/{name}"))
        lines = [watcher.stdout.readline().strip() for _ in range(3 * count)]
        assert lines[2::3] == [each.value.decode() for each in history]
        holder.terminate()
        holder.wait(PATIENCE_SECONDS)
        assert not scene.insist(lambda client: client.get_prefix("locks/")).kvs
