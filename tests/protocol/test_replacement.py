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
from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.replacement import PAUSE_SECONDS, Scene, advertised

TTL_SECONDS = 15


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
        endpoints = [advertised(each, each.endpoint) for each in founders]
        login = {"user": "root", "password": "secret", "timeout_ms": 20_000, **scene.keys}
        for name, driver in drivers.items():
            run(insist(driver, "open", endpoints=endpoints, **login))
            run(insist(driver, "watch", key="step"))
            run(insist(driver, "lock", key=f"locks/{name}", ttl=TTL_SECONDS))
        # These two use etcd's API.
        urls = [advertised(each, each.client_url) for each in founders]
        watcher = command_line(stack, scene, urls, "watch", "step", "--rev=1")
        holder = command_line(stack, scene, urls, "lock", "locks/zetcdctl", f"--ttl={TTL_SECONDS}")
        assert holder.stdout.readline().startswith("locks/zetcdctl/")
        locks = scene.insist(lambda client: client.get_prefix("locks/")).kvs

        for old in founders:
            scene.add()
            scene.remove(old)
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
