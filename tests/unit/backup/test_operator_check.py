"""Tests for the pod that the operator runs before bootstrapping a cluster, using a real archive."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.unit.backup.archives import days_of, in_folder
from tests.unit.backup.history import CLUSTER
from tests.unit.operator.sample_objects import OWNER, as_the_kubelet_runs_it, stored
from zetcd.backup.repository import ArchiveKeys
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.operator import manifests
from zetcd.operator.actions import CreateCheck
from zetcd.operator.effects import facts
from zetcd.operator.spec import Backup, Template

pytestmark = pytest.mark.slow


def checked(tmp_path, backup, own="", since=""):
    """Run the pod's command, and return the termination status as the operator would see it."""
    pod = manifests.check_pod(
        OWNER, CreateCheck(Template("0.3.0", 1, backup=backup), "z1", own, since)
    )
    (container,), message = pod["spec"]["containers"], tmp_path / "message"
    message.write_text("")
    command = [
        each.replace("/backup/", f"{tmp_path}/").replace("/dev/termination-log", str(message))
        for each in as_the_kubelet_runs_it(container)
    ]
    variables = {"PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin", "POD_NAMESPACE": "prod"}
    run = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    ended = {"exitCode": run.returncode, "message": message.read_text() or run.stderr}
    status = {"name": container["name"], "state": {"terminated": ended}}
    return facts.pod_of(stored(pod, containerStatuses=[status]))


def test_it_tells_an_empty_archive_from_a_full_one_and_from_one_that_cannot_be_read(
    history, tmp_path
):
    backup = Backup("archive", claim="files")
    assert checked(tmp_path, backup).archived == {}
    days_of(history, in_folder(tmp_path, ArchiveKeys()), 2)
    assert checked(tmp_path, backup).archived == {f"{CLUSTER:016x}": "1970-01-06T12:00:00Z"}
    assert checked(tmp_path, backup, f"{CLUSTER:x}-0123456789abcdef").archived == {}
    assert checked(tmp_path, backup, f"{CLUSTER + 1:x}-0123456789abcdef").archived
    assert checked(tmp_path, backup, since="1970-01-01T00:00:00Z").archived
    assert checked(tmp_path, backup, since="1970-01-06T11:00:00Z").archived == {}
    in_folder(tmp_path, ArchiveKeys()).records.claim(HistoryRecord("0123456789abcdef", 1_000))
    assert checked(tmp_path, backup, since="1970-01-01T00:00:01Z").archived
    assert checked(tmp_path, backup, since="1970-01-01T00:00:02Z").archived == {}
    failed = checked(tmp_path, Backup("nonsense://archive"))
    assert (failed.is_finished, failed.archived) == (True, None)
    assert "nonsense://archive" in failed.error
