"""Tests for the pod that the operator runs before bootstrapping a cluster, using a real archive."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.compatibility.released import environment_of, is_in_history
from tests.unit.backup.archives import days_of, in_folder
from tests.unit.backup.history import CLUSTER
from tests.unit.operator.sample_objects import OWNER, as_the_kubelet_runs_it, stored
from zetcd import __version__
from zetcd.backup.repository import ArchiveKeys
from zetcd.core.archive.manifests import HistoryRecord
from zetcd.operator import manifests
from zetcd.operator.actions import CreateCheck
from zetcd.operator.effects import facts
from zetcd.operator.spec import Backup, Template

pytestmark = pytest.mark.slow


def checked(tmp_path, backup, release):
    """Run the pod's command, and return the termination status as the operator would see it."""
    pod = manifests.check_pod(OWNER, CreateCheck(Template(release, 1, backup=backup), "z1"))
    (container,), message = pod["spec"]["containers"], tmp_path / "message"
    message.write_text("")
    command = [
        each.replace("/backup/", f"{tmp_path}/").replace("/dev/termination-log", str(message))
        for each in as_the_kubelet_runs_it(container)
    ]
    variables = {"PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin", "POD_NAMESPACE": "prod"}
    variables |= {} if release == __version__ else environment_of(release)
    run = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    ended = {"exitCode": run.returncode, "message": message.read_text() or run.stderr}
    status = {"name": container["name"], "state": {"terminated": ended}}
    return facts.pod_of(stored(pod, containerStatuses=[status]))


@pytest.mark.parametrize("release", [__version__, PREVIOUS_RELEASE])
def test_it_tells_an_empty_archive_from_a_full_one_and_from_one_that_cannot_be_read(
    history, tmp_path, release
):
    if release != __version__ and not is_in_history(RELEASES[release]):
        pytest.skip("needs the git history")
    backup = Backup("archive", claim="files")
    assert checked(tmp_path, backup, release).archived.folders == ()
    archive = in_folder(tmp_path, ArchiveKeys())
    days_of(history, archive, 2)
    archive.records.claim(HistoryRecord("0123456789abcdef", 1_000))
    (found,) = checked(tmp_path, backup, release).archived.folders
    assert found.name.startswith(found.cluster_id)
    assert (found.cluster_id, found.history_id) == (f"{CLUSTER:016x}", "0123456789abcdef")
    assert (found.began_time, found.last_time) == ("1970-01-01T00:00:01Z", "1970-01-06T12:00:00Z")
    (tmp_path / "loop").symlink_to("loop")
    for unreadable in (Backup("nonsense://archive"), Backup("loop", claim="files")):
        failed = checked(tmp_path, unreadable, release)
        assert (failed.is_finished, failed.archived) == (True, None)
        assert unreadable.to in failed.error
