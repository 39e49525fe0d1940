"""Tests how volumes are populated and wiped by running the rendered pods' commands as local processes."""

import errno
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import httpx2
import psutil
import pytest

from bench.systems.member import MemberProcess
from tests.certificates import Authority
from tests.charts.rendering import containers_of, pod_of, render
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.compatibility.released import environment_of
from tests.integration.cluster import has_ended, wait_until
from tests.ports import free_ports
from tests.wording import mentions
from zetcd import __version__
from zetcd.core.archive.choice import TAKE_OVER_NAME

pytestmark = [pytest.mark.charts, pytest.mark.timeout(600)]

PATIENCE_SECONDS = 180
ENVIRONMENT = os.environ | {
    "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    "KUBERNETES_SERVICE_HOST": "127.0.0.1",
    "KUBERNETES_SERVICE_PORT": "0",
}
BACKUP = {"claim": "archive", "to": "prod"}


def until(condition, what):
    wait_until(condition, what, PATIENCE_SECONDS)


class Pods:
    """Simulates a release's pods, mapping their paths into a directory and their ports to loopback."""

    def __init__(self, directory):
        self._directory, self._ports, self._processes = directory, free_ports(9), {}
        self.namespace = "team"
        #: Additional environment variables for any containers that are started later.
        self.variables = {}

    def install(self, **values):
        self._objects = render(tls={"mode": "Disabled"}, **values)
        self.numbers = range(values.get("replicas", 3))

    def _address(self, number, port):
        return f"127.0.0.1:{self._ports[3 * int(number) + int(port) - 2379]}"

    def volume(self, number):
        return self._directory / f"main-{number}"

    def _local(self, text, number):
        text = text.replace("$(POD_NAME)", f"main-{number}").replace("$$", "$")
        text = text.replace("0.0.0.0", f"main-{number}.main-members.team.svc")
        text = re.sub(
            r"main-(\d)\.main-members\.team\.svc:(\d+)", lambda e: self._address(*e.groups()), text
        )
        for old, new in {
            "/var/lib/zetcd": self.volume(number),
            "/etc/zetcd/config": self._directory,
            "/etc/zetcd/founded": self._directory / "founded",
            "/backup/": f"{self._directory}/",
            "PAUSE_SECONDS = 3": "PAUSE_SECONDS = 0.5",
        }.items():
            text = text.replace(old, str(new))
        return text

    def start(self, number, container, *more):
        self.volume(number).mkdir(exist_ok=True)
        config = pod_of(self._objects)["metadata"]["annotations"][f"zetcd.dev/main-{number}.toml"]
        (self._directory / "next.toml").write_text(self._local(config, number))
        (self._directory / "next.toml").rename(self._directory / f"main-{number}.toml")
        found = containers_of(self._objects)[container]
        command = [self._local(each, number) for each in (*found["command"], *found["args"])]
        # The tests choose the release with PYTHONPATH, which an isolated Python would ignore.
        command = ["-P" if each == "-I" else each for each in command]
        log = self._directory / f"{container}-{number}.log"
        log.write_text("")
        self._processes[number, container] = MemberProcess(
            [*command, *more],
            log,
            environment=ENVIRONMENT | self.variables | {"POD_NAMESPACE": self.namespace},
            directory=self.volume(number),
            has_own_session=True,
        )

    def probe(self, number):
        """Run the startup probe once."""
        script = pod_of(self._objects)["metadata"]["annotations"]["zetcd.dev/started.py"]
        (self._directory / "started.py").write_text(script)
        probe = containers_of(self._objects)["zetcd"]["startupProbe"]["exec"]["command"]
        command = [self._local(each.replace("127.0.0.1", "0.0.0.0"), number) for each in probe]
        variables = ENVIRONMENT | self.variables | {"ETCDCTL_ENDPOINTS": self.url(number)}
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    def url(self, number, port=2379):
        return f"http://{self._address(number, port)}"

    def log(self, number, container="restore"):
        return (self._directory / f"{container}-{number}.log").read_text()

    def await_log(self, number, text):
        until(lambda: text in self.log(number), text)

    def exit_code(self, number, container="restore"):
        return self._processes[number, container].wait(PATIENCE_SECONDS)

    def await_prepared(self, number):
        assert self.exit_code(number) == 0, self.log(number)

    def run(self, number):
        """Start a member and its archiver once the init container has exited, as the kubelet would."""
        self.await_prepared(number)
        self.start(number, "zetcd")
        # Wait for the log to exist, because the archiver sleeps for several seconds if it finds no log. A real pod does
        # not wait here.
        until((self.volume(number) / "data/wal").exists, "the log")
        self.start(number, "backup")

    def stop(self, number, container):
        process = self._processes.pop((number, container))
        process.terminate()
        return process.wait(PATIENCE_SECONDS)

    def lose(self, *numbers):
        for key in [each for each in self._processes if each[0] in numbers]:
            process = self._processes.pop(key)
            children = []
            with suppress(ProcessLookupError, psutil.NoSuchProcess):
                children = psutil.Process(process.pid).children(recursive=True)
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            # Wait for the child processes to exit and release their ports and files.
            until(lambda left=children: all(map(has_ended, left)), "the end of its processes")
        for number in numbers:
            shutil.rmtree(self.volume(number), ignore_errors=True)

    def _is_ready(self, number):
        with suppress(httpx2.HTTPError):
            return httpx2.get(
                f"http://{self._address(number, 2381)}/readyz", trust_env=False, verify=False
            ).is_success
        return False

    def await_ready(self):
        until(lambda: all(map(self._is_ready, self.numbers)), "all members")

    def type(self, program, *arguments):
        command = [program, *arguments, f"--endpoints=http://{self._address(0, 2379)}"]
        variables = ENVIRONMENT | {"ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s"}
        done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def await_archived(self, mark):
        archive = self._directory / "prod"
        until(archive.exists, "the archive's directory")
        self.type("zetcd", "backup", "mark", archive, mark, f"--wait={PATIENCE_SECONDS}s")


@pytest.fixture
def new_pods(tmp_path):
    made = []

    def make(name, **values):
        (tmp_path / name).mkdir()
        made.append(Pods(tmp_path / name))
        made[-1].install(**values)
        return made[-1]

    yield make
    for each in made:
        each.lose(*range(3))


@pytest.fixture(params=[__version__, PREVIOUS_RELEASE])
def release(request, monkeypatch):
    """Run the pods with each release that the chart accepts."""
    if request.param != __version__:
        for name, value in environment_of(request.param).items():
            monkeypatch.setitem(ENVIRONMENT, name, value)
    return request.param


@pytest.mark.usefixtures("release")
def test_an_archive_is_restored_at_one_point_and_never_founded_beside(new_pods, tmp_path):
    backup = BACKUP | {"every": 1, "proveEvery": ""}
    live = new_pods("live", replicas=1, backup=backup)
    live.start(0, "restore")
    live.run(0)
    live.await_ready()
    live.type("zetcdctl", "put", "key", "first")
    live.await_archived("first")

    copy = new_pods("copy", backup=backup)
    (tmp_path / "copy/prod").symlink_to(tmp_path / "live/prod")
    copy.start(0, "restore")
    copy.await_log(0, "to start empty")
    names = json.loads(re.search(r"foundBeside: (\[.*\])", copy.log(0))[1])
    assert copy.stop(0, "restore")
    copy.install(backup=backup, foundBeside=names)
    copy.start(0, "restore")
    copy.await_prepared(0)

    copy.install(backup=backup, restore={"archive": "prod"})
    copy.start(1, "restore")
    copy.start(0, "restore")
    copy.run(1)
    # Advance the archive before the first pod restarts and the last pod starts. Granting a lease does not create a
    # revision.
    live.type("zetcdctl", "lease", "grant", "600")
    live.type("zetcdctl", "put", "key", "second")
    live.await_archived("second")
    live.lose(0)
    copy.stop(0, "restore")
    copy.start(0, "restore")
    copy.start(2, "restore")
    copy.run(2)
    copy.run(0)
    copy.await_ready()
    assert copy.type("zetcdctl", "get", "key", "--print-value-only") == "first\n"

    copy.lose(2)
    copy.install(backup=backup)
    copy.start(2, "restore")
    copy.await_prepared(2)
    assert "The cluster serves" in copy.log(2)


@pytest.mark.parametrize(
    ("container", "values"),
    [
        ("zetcd", {}),
        ("zetcd", {"storage": {"ephemeral": True}}),
        ("restore", {"backup": BACKUP}),
        ("backup", {"backup": BACKUP, "replicas": 1}),
    ],
)
def test_a_pod_that_is_copied_to_another_namespace_does_not_start(new_pods, container, values):
    pods = new_pods("main", **values)
    pods.namespace = "copy"
    pods.start(0, container)
    until(lambda: pods.log(0, container), "the refusal")
    assert mentions(pods.log(0, container), "Error:", "namespace team")


def test_an_only_member_starts_in_any_namespace_even_if_it_cannot_write_its_record(new_pods):
    pods = new_pods("main", replicas=1)
    pods.namespace = "copy"
    pods.start(0, "zetcd")
    pods.await_ready()
    until(lambda: "cannot patch the ConfigMap" in pods.log(0, "zetcd"), "the warning")


@contextmanager
def mounted_config_map(directory):
    """Accept patches of the ConfigMap as the apiserver does, and mount it as the kubelet does. Yield the port."""
    authority = Authority(directory)
    (directory / "token").write_text("token")
    authority.file.rename(directory / "ca.crt")
    issued = authority.issue("apiserver", addresses=("127.0.0.1",))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(issued.certificate, issued.key)

    class Handler(BaseHTTPRequestHandler):
        def do_PATCH(self):
            assert self.path == "/api/v1/namespaces/team/configmaps/main-founded"
            assert self.headers["Authorization"] == "Bearer token"
            patch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            for name, text in patch["data"].items():
                (directory / name).write_text(text)
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def test_without_backups_a_lost_cluster_is_replaced_only_on_request(new_pods, tmp_path):
    pods, record = new_pods("main"), tmp_path / "main/founded/served"

    def start(*numbers):
        for number in numbers:
            pods.start(number, "zetcd")

    with mounted_config_map(record.parent) as port:
        pods.variables = {"KUBERNETES_SERVICE_PORT": str(port)}
        start(0)
        until((pods.volume(0) / "data/wal").exists, "the first founder")
        assert not record.exists()
        start(1, 2)
        pods.await_ready()
        pods.type("zetcdctl", "put", "key", "value")
        until(record.exists, "the record")

        # The members with data restart without waiting, and fill the other.
        pods.lose(2)
        assert [pods.stop(number, "zetcd") for number in (0, 1)] == [0, 0]
        start(0, 1, 2)
        pods.await_ready()
        assert pods.type("zetcdctl", "get", "key", "--print-value-only") == "value\n"

        pods.lose(0, 1, 2)
        start(0, 1, 2)
        for number in pods.numbers:
            until(lambda n=number: "patch configmap main-founded" in pods.log(n, "zetcd"), "advice")
            assert not (pods.volume(number) / "data").exists()
        record.unlink()
        pods.await_ready()
        assert pods.type("zetcdctl", "get", "key") == ""
        until(record.exists, "the record of the new cluster")


@pytest.mark.parametrize(
    ("values", "kinds"),
    [
        ({}, {"ConfigMap", "Role", "RoleBinding"}),
        ({"rbac": {"create": False}}, {"ConfigMap"}),
        ({"backup": BACKUP}, set()),
        ({"storage": {"ephemeral": True}}, set()),
    ],
)
def test_the_record_is_rendered_empty_and_only_where_it_is_needed(values, kinds):
    found = [each for name, each in render(**values).items() if name.endswith("/main-founded")]
    assert {each["kind"] for each in found} == kinds
    assert not any("data" in each for each in found)


def test_a_member_is_started_only_with_the_root_password_which_is_never_replaced(new_pods):
    pods = new_pods("main", replicas=1, auth={"rootPassword": {"name": "root"}})
    assert pods.probe(0).returncode == 1
    pods.start(0, "zetcd")
    pods.await_ready()
    pods.type("zetcdctl", "user", "add", "root:unused")
    for password, code in (("", 1), ("line\n", 1), ("first", 0), ("second", 0)):
        pods.variables = {"ZETCD_ROOT_PASSWORD": password}
        done = pods.probe(0)
        assert done.returncode == code, done.stderr
    with httpx2.Client(base_url=f"{pods.url(0)}/v3", trust_env=False, timeout=60) as client:
        assert client.post("kv/put", json={"key": "YQ=="}).status_code == 400
        login = client.post("auth/authenticate", json={"name": "root", "password": "first"})
        token = {"Authorization": login.json()["token"]}
        assert client.post("kv/put", json={"key": "YQ=="}, headers=token).is_success


@pytest.mark.usefixtures("release")
def test_founders_that_start_early_do_not_make_the_last_one_wait(new_pods, tmp_path):
    pods = new_pods("main", backup=BACKUP | {"every": 1, "proveEvery": ""})
    for number in (0, 1):
        pods.start(number, "restore")
        pods.run(number)
    until(lambda: any(tmp_path.glob("main/prod/*/base/*.checkpoint")), "their first base backup")
    pods.start(2, "restore")
    pods.run(2)
    pods.await_ready()
    assert "no cluster to restore" in pods.log(2)


@pytest.mark.usefixtures("release")
def test_an_archive_that_cannot_be_read_is_not_taken_for_none(new_pods, tmp_path):
    pods, archive = new_pods("main", replicas=1, backup=BACKUP), tmp_path / "main/prod"
    # Unlike a denied access, this error also reaches root.
    archive.symlink_to("prod")
    pods.start(0, "restore")
    pods.await_log(0, os.strerror(errno.ELOOP))
    archive.unlink()
    pods.await_prepared(0)


@pytest.mark.parametrize(
    ("container", "values", "unreadable"),
    [
        ("restore", {"backup": BACKUP}, "main-0/data"),
        ("zetcd", {}, "main-0/data"),
        ("zetcd", {}, "founded"),
    ],
)
def test_a_pod_that_cannot_tell_whether_it_has_served_fails(
    new_pods, tmp_path, container, values, unreadable
):
    pods, path = new_pods("main", replicas=1, **values), tmp_path / "main" / unreadable
    path.parent.mkdir(exist_ok=True)
    path.symlink_to(path.name)
    pods.start(0, container)
    assert pods.exit_code(0, container) == 1
    assert os.strerror(errno.ELOOP) in pods.log(0, container)


def test_found_beside_does_not_cover_a_later_cluster_with_the_same_id(new_pods, tmp_path):
    values = {"replicas": 1, "backup": BACKUP | {"every": 1, "proveEvery": ""}}
    pods = new_pods("main", **values)

    def found_and_lose(names):
        """Bootstrap and destroy a cluster, and return the foundBeside names that the next pod requires."""
        pods.install(foundBeside=names, **values)
        pods.start(0, "restore")
        pods.run(0)
        pods.await_ready()
        pods.type("zetcdctl", "put", "key", "value")
        pods.await_archived("written")
        pods.lose(0)
        pods.start(0, "restore")
        pods.await_log(0, "cluster")
        assert "has an earlier cluster" in pods.log(0)
        pods.lose(0)
        return json.loads(re.search(r"foundBeside: (\[.*\])", pods.log(0))[1])

    first = found_and_lose([])
    # Make the next cluster reuse the first cluster's archive directory.
    shutil.rmtree(tmp_path / "main/prod")
    assert found_and_lose(first) != first


@pytest.mark.usefixtures("release")
def test_a_restore_that_was_left_in_the_values_does_not_replace_later_data(new_pods, tmp_path):
    backup = BACKUP | {"every": 1, "proveEvery": ""}
    pods = new_pods("main", replicas=1, backup=backup)

    def start(**values):
        pods.lose(0)
        pods.install(**{"replicas": 1, "backup": backup} | values)
        pods.start(0, "restore")

    def serve(value):
        pods.run(0)
        pods.await_ready()
        found = pods.type("zetcdctl", "get", "key", "--print-value-only")
        pods.type("zetcdctl", "put", "key", value)
        pods.await_archived(value)
        return found

    start()
    serve("old")
    pods.lose(0)
    (tmp_path / "main/prod").rename(tmp_path / "main/old")
    old = {"archive": "old"}
    start(restore=old)
    assert serve("new") == "old\n"

    start(restore=old)
    pods.await_log(0, "may be outdated")
    assert not (pods.volume(0) / "data").exists()
    newest, names = re.search(r"cluster to (\S+)\. .*foundBeside: (\[.*\])", pods.log(0)).groups()
    start(restore=old, foundBeside=json.loads(names))
    pods.await_prepared(0)
    start(restore={"archive": "prod", "cluster": newest})
    assert serve("newer") == "new\n"
    # The restored cluster has replaced the others, so the next disaster needs no choice.
    start(restore={"archive": "prod"})
    assert serve("newest") == "newer\n"
    start(restore={"archive": "prod", "cluster": newest})
    pods.await_log(0, "may be outdated")

    (tmp_path / "main/lost").symlink_to("lost")
    start(restore=old, backup=backup | {"to": "lost"})
    pods.await_log(0, "set backup.to to a new place")

    (record := tmp_path / "main/founded/served").parent.mkdir()
    record.touch()
    start(restore=old, backup={"claim": "archive"})
    pods.await_log(0, "patch configmap main-founded")
    record.unlink()
    pods.await_prepared(0)


def test_neither_a_copy_nor_an_empty_start_becomes_the_default(new_pods, tmp_path):
    values = {"replicas": 1, "backup": BACKUP | {"every": 1, "proveEvery": ""}}
    pods = new_pods("main", **values)

    def serve_and_lose(pods, value):
        pods.start(0, "restore")
        pods.run(0)
        pods.await_ready()
        pods.type("zetcdctl", "put", "key", value)
        pods.await_archived(value)
        pods.lose(0)

    def report():
        command = ["zetcd", "backup", "folders", tmp_path / "main/prod", "--json"]
        return json.loads(subprocess.check_output(command, env=ENVIRONMENT))

    serve_and_lose(pods, "production")
    (first,) = report()["folders"]
    pods.install(foundBeside=[f"{first['cluster_id']}-{first['history_id']}"], **values)
    serve_and_lose(pods, "empty")
    pods.install(restore={"archive": "prod"}, **values)
    pods.start(0, "restore")
    assert pods.exit_code(0) == 1
    assert first["name"] in pods.log(0)

    restore = {"archive": "prod", "cluster": first["name"]}
    copy = new_pods("copy", restore=restore, **values)
    (tmp_path / "copy/prod").symlink_to(tmp_path / "main/prod")
    serve_and_lose(copy, "drill")
    assert report()["default"] == ""

    pods.install(restore=restore, **values)
    pods.start(0, "restore")
    pods.await_log(0, "None of its folders is the default")
    names = json.loads(re.search(r"foundBeside: (\[.*\])", pods.log(0))[1])
    pods.lose(0)
    pods.install(restore=restore, foundBeside=names, **values)
    serve_and_lose(pods, "restored")
    assert report()["reason"] == "chosen"


@pytest.mark.parametrize("source", ["snapshot", "archive"])
def test_a_restore_from_elsewhere_replaces_only_its_own_release(new_pods, tmp_path, source):
    values = {"replicas": 1, "backup": BACKUP | {"every": 1, "proveEvery": ""}}
    main, snapshot = new_pods("main", **values), tmp_path / "snapshot.db"
    main.start(0, "restore")
    main.run(0)
    main.await_ready()
    main.type("zetcdctl", "put", "key", "production")
    main.await_archived("production")
    main.type("zetcdctl", "snapshot", "save", snapshot)
    main.lose(0)
    shutil.copytree(tmp_path / "main/prod", tmp_path / "main/elsewhere")

    def takes_over(pods):
        pods.volume(0).mkdir()
        shutil.copy(snapshot, pods.volume(0))
        pods.start(0, "restore")
        pods.await_prepared(0)
        return (pods.volume(0) / "data/wal" / TAKE_OVER_NAME).exists()

    restore = {"snapshot": True} if source == "snapshot" else {"archive": "elsewhere"}
    drill = new_pods("drill", restore=restore, **values)
    for name in ("prod", "elsewhere"):
        (tmp_path / "drill" / name).symlink_to(tmp_path / "main" / name)
    assert not takes_over(drill)

    command = ["zetcd", "backup", "folders", tmp_path / "main/prod", "--json"]
    (own,) = json.loads(subprocess.check_output(command, env=ENVIRONMENT))["folders"]
    main.install(
        restore=restore, foundBeside=[f"{own['cluster_id']}-{own['history_id']}"], **values
    )
    assert takes_over(main)


def test_ephemeral_members_start_again_when_most_have_lost_their_data(new_pods):
    pods = new_pods("events", storage={"ephemeral": True})
    for number in pods.numbers:
        pods.start(number, "zetcd")
    pods.await_ready()
    pods.type("zetcdctl", "put", "key", "value")

    for lost, left in (([2], "value\n"), ([1, 2], "")):
        pods.lose(*lost)
        for number in lost:
            pods.start(number, "zetcd")
        pods.await_ready()
        assert pods.type("zetcdctl", "get", "key", "--print-value-only") == left
    assert pods.stop(0, "zetcd") == 0
