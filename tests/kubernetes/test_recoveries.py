"""Restores a release of the chart and loses all its volumes, with each image that the chart has scripts for."""

import base64
import json

import pytest

from tests.kubernetes.release import Release
from tests.kubernetes.rig.waiting import until
from tests.kubernetes.steps import shared_claim

pytestmark = pytest.mark.kubernetes

BACKUP = {"to": "prod", "claim": "backups", "every": 1, "proveEvery": ""}
PATIENT = ("--command-timeout=60s", "--dial-timeout=60s")


def test_two_losses_of_all_volumes_and_a_restore_to_a_mark(namespace, restoring_release):
    version, image = restoring_release
    main, revisions = Release(namespace, image), [0]

    def write(value):
        done = main.zetcdctl(*PATIENT, "put", "greeting", value, "--write-out=json")
        revisions.append(json.loads(done)["header"]["revision"])
        mark = ("zetcd", "backup", "mark", "/backup/prod", value, "--wait=120s")
        command = ("kubectl", f"--namespace={namespace.name}", "exec", "main-0", "-c", "backup")
        # The archiver may not have begun its folder yet.
        until(
            lambda: not namespace.rig.run(*command, "--", *mark, check=False).returncode, "a mark"
        )

    def assert_restored(value):
        main.await_members()
        assert main.versions() == {version}
        for pod in main.pods:
            found = json.loads(main.zetcdctl(*PATIENT, "get", "greeting", "-w", "json", pod=pod))
            assert base64.b64decode(found["kvs"][0]["value"]).decode() == value
            assert found["header"]["revision"] > revisions[-1]

    def restore_log(pod):
        return namespace.kubectl("logs", pod, "-c", "restore", check=False)

    shared_claim(namespace)
    main.install(backup=BACKUP)
    write("first")
    main.delete_volumes(*main.pods)
    until(lambda: all("has an earlier cluster" in restore_log(e) for e in main.pods), "the advice")
    assert main.apply(backup=BACKUP, restore={"archive": "prod"}).returncode == 0
    namespace.kubectl("delete", "pod", *main.pods)
    assert_restored("first")

    # The archive now has two folders, and `restore` was left in the values.
    write("second")
    main.delete_volumes(*main.pods)
    assert_restored("second")

    write("third")
    write("mistake")
    namespace.helm("uninstall", "main", "--wait")
    namespace.kubectl("delete", "pvc", *(f"data-{each}" for each in main.pods))
    main.install(backup=BACKUP, restore={"archive": "prod", "mark": "third"})
    assert_restored("third")
