"""Runs every zetcdctl command against a live cluster and checks that the output matches etcdctl's."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of, wait_until
from tests.integration.zetcdctl import Control, Running
from tests.ports import free_ports
from zetcd import testing
from zetcd.client.requests import delete, put
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.main import run
from zetcd.commands.zetcdctl.quick_path import run_quickly
from zetcd.config.urls import parse_initial_cluster

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("sigint_is_heard")]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("ctl")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def ctl(cluster: Cluster) -> Control:
    return Control(cluster.endpoints)


@pytest.fixture(scope="module", params=["native protocol", "etcd API"])
def either(request: pytest.FixtureRequest, cluster: Cluster) -> Control:
    """Return a zetcdctl runner for each type of endpoint. The output must be the same for both."""
    urls = [f"http://127.0.0.1:{node.client_port}" for node in cluster.nodes]
    return Control(cluster.endpoints if request.param == "native protocol" else urls)


def test_a_key_with_a_time_to_live(ctl: Control, cluster: Cluster) -> None:
    assert ctl("put", "brief", "1", "--ttl=3600") == "OK\n"
    second = ctl.json("put", "brief", "--ignore-value", "--ttl=1800", "--prev-kv")
    assert isinstance(second, dict)
    assert (second["TTL"], second["prev_kv"]["version"]) == (1800, 1)
    lease = f"{second['ID']:x}"
    shown = ctl("lease", "timetolive", lease, "--keys")
    assert "granted with TTL(1800s)" in shown
    assert "attached keys([brief])" in shown
    # The second put removed the first put's lease, and this plain put removes the second lease.
    assert ctl("put", "brief", "2") == "OK\n"
    assert ctl("lease", "list") == "found 0 leases\n"

    shortest = ctl("put", "brief", "3", "--ttl=1", "-w", "fields")
    assert '"TTL" : ' in shortest
    wait_until(lambda: ctl("get", "brief") == "", "the key ends by itself")
    assert ctl("lease", "list") == "found 0 leases\n"

    web = Control([f"http://127.0.0.1:{cluster.nodes[0].client_port}"])
    refused = web.run("put", "brief", "4", "--ttl=60")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "tcp:// endpoint" in refused.stderr


def test_both_protocols_tell_the_same(ctl: Control, cluster: Cluster) -> None:
    web = Control([f"http://127.0.0.1:{node.client_port}" for node in cluster.nodes])
    assert web("put", "both", "1", "--prev-kv") == "OK\n"
    for arguments in (
        ("get", "both", "-w", "json"),
        ("get", "nothing", "-w", "fields"),
        ("member", "list", "-w", "table"),
        ("member", "list", "-w", "json"),
    ):
        shown = (ctl(*arguments, "--command-timeout=30s"), web(*arguments))
        # Ignore member ids, since a different member may have responded, and native URLs, since the etcd API does not
        # have them.
        only = r',?"(member_id|MemberID|nativeURLs)".*?[,\n\]]'
        first, second = (re.sub(only, "", each) for each in shown)
        assert first == second


def test_limits_are_set_and_listed_over_the_etcd_api(ctl: Control, cluster: Cluster) -> None:
    web = Control([f"http://127.0.0.1:{cluster.nodes[0].client_port}"])
    web("limit", "set", "prefix", "/few/", "--keys=1", "--write-rate=1MiB")
    web("put", "/few/1", "x")
    assert "limit" in ctl.run("put", "/few/2", "x").stderr
    assert "/few/" in web("limit", "list")
    assert web("limit", "list") == ctl("limit", "list")
    web("limit", "remove", "prefix", "/few/")
    assert ctl("put", "/few/2", "x") == "OK\n"
    assert "/few/" not in web("limit", "list")


def test_a_snapshot_that_does_not_fit_names_its_file(cluster, tmp_path):
    path = tmp_path / "s.db"
    limited = [
        "prlimit",
        "--fsize=4096",
        sys.executable,
        "-B",
        Path(sys.executable).with_name("zetcdctl"),
    ]
    words = ["--endpoints", cluster.nodes[0].endpoint, "snapshot", "save", path]
    done = subprocess.run([*limited, *words], capture_output=True, text=True, check=False)
    assert done.returncode == Exit.IO
    assert f"{path} (file too large)" in done.stderr
    assert not list(tmp_path.iterdir())


def test_a_snapshot_over_the_etcd_api(cluster: Cluster, tmp_path: Path) -> None:
    web = Control([f"http://127.0.0.1:{cluster.nodes[0].client_port}"])
    path = tmp_path / "s.db"
    assert web("snapshot", "save", str(path)).startswith(f"Snapshot saved at {path}\n")
    command = [
        sys.executable,
        "-m",
        "zetcd.commands.zetcdutl.main",
        "snapshot",
        "status",
        str(path),
    ]
    assert subprocess.run(command, check=False, capture_output=True).returncode == 0


def test_put_get_and_del(ctl: Control) -> None:
    """Keys and values are printed on separate lines, and del prints the number of deleted keys."""
    assert ctl("put", "greeting", "hello") == "OK\n"
    assert ctl("put", "greeting", "hello again", "--prev-kv") == "OK\ngreeting\nhello\n"
    assert ctl("get", "greeting") == "greeting\nhello again\n"
    assert ctl("get", "greeting", "--print-value-only") == "hello again\n"
    assert ctl("put", "greetings", stdin="from stdin") == "OK\n"
    assert ctl("get", "--prefix", "greet", "--keys-only") == "greeting\n\ngreetings\n\n"
    assert ctl("get", "greeting", "--consistency=s") == "greeting\nhello again\n"
    assert ctl("del", "--prefix", "greet") == "2\n"
    assert ctl("get", "greeting") == ""


def test_history_and_compaction(ctl: Control) -> None:
    """--rev reads an old revision, and fails with etcd's error once that revision has been compacted."""
    revisions = []
    for word in ("one", "two", "three"):
        header = ctl.json("put", "history", word)
        assert isinstance(header, dict)
        revisions.append(header["header"]["revision"])
    assert ctl("get", "history", "--rev", str(revisions[0])) == "history\none\n"
    assert ctl("compaction", str(revisions[1])) == f"compacted revision {revisions[1]}\n"
    done = ctl.run("get", "history", "--rev", str(revisions[0]))
    assert done.returncode == 1
    assert "etcdserver: mvcc: required revision has been compacted" in done.stderr
    done = ctl.run("compaction", str(revisions[0]))
    assert done.returncode == 1
    assert "required revision has been compacted" in done.stderr


@pytest.mark.parametrize("name", ["Ada", "Grace"])
def test_txn(either: Control, name: str) -> None:
    """The input lists comparisons, success requests and failure requests, each followed by a blank line."""
    either("put", "name", name)
    script = 'value("name") = "Ada"\n\nput other "is Ada"\nget name\n\nget name\n\n'
    expected = {
        "Ada": "SUCCESS\n\nOK\n\nname\nAda\n",
        "Grace": "FAILURE\n\nname\nGrace\n",
    }
    assert either("txn", stdin=script) == expected[name]


def test_watch(either: Control) -> None:
    """Each event's type, key and value are printed immediately."""
    header = either.json("put", "watched/a", "1")
    assert isinstance(header, dict)
    revision = str(header["header"]["revision"])
    with either.started("watch", "--prefix", "watched/", "--rev", revision, "--prev-kv") as watch:
        assert watch.lines(3) == ["PUT", "watched/a", "1"]
        either("put", "watched/a", "2")
        assert watch.lines(5) == ["PUT", "watched/a", "1", "watched/a", "2"]
        either("del", "watched/a")
        assert watch.lines(5) == ["DELETE", "watched/a", "2", "watched/a", ""]
        assert watch.interrupt() != 0


@pytest.mark.parametrize("arguments", [("a", "--rev=1"), ("-i",)])
def test_a_watch_says_that_its_member_is_gone(tmp_path, arguments) -> None:
    with Cluster(tmp_path, size=1) as cluster, client_of(cluster) as client:
        revision = client.put("a", "1").header.revision
        command = [sys.executable, "-m", "zetcd.commands.zetcdctl.main", "watch", *arguments]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE) | {"text": True}
        with subprocess.Popen([*command, "--endpoints", *cluster.endpoints], **pipes) as watch:
            try:
                print("watch a --rev=1", file=watch.stdin, flush=True)
                assert watch.stdout.readline() == "PUT\n"
                cluster.kill_all()
                warning = watch.stderr.readline()
                assert '"a"' in warning
                assert f"--rev {revision + 1}" in warning
            finally:
                watch.kill()


def test_watch_runs_a_program_for_each_event(ctl: Control, cluster: Cluster) -> None:
    """The event is passed to the program in environment variables."""
    program = ["sh", "-c", "echo ran for $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY"]
    with ctl.started("watch", "program", "--", *program) as watch, client_of(cluster) as client:
        # The watch only sees writes made after it starts, so keep writing until it reports one.
        lines: list[str] = []

        def has_run() -> bool:
            client.put(b"program", b"v")
            lines.extend(watch.lines(watch._lines.qsize()))
            return len(lines) >= 4

        wait_until(has_run, "the program has run")
    assert lines[:4] == ["PUT", "program", "v", 'ran for "PUT" "program"']


def test_leases(either: Control) -> None:
    """Grant a lease, attach a key, query the TTL, and then renew, list and revoke the lease."""
    granted = either("lease", "grant", "600")
    match = re.fullmatch(r"lease ([0-9a-f]{16}) granted with TTL\(600s\)\n", granted)
    assert match is not None, granted
    lease = match[1]
    assert either("put", "leased", "v", "--lease", lease) == "OK\n"
    left = either("lease", "timetolive", lease, "--keys")
    assert re.fullmatch(
        rf"lease {lease} granted with TTL\(600s\), remaining\(\d+s\), attached keys\(\[leased\]\)\n",
        left,
    )
    renewed = either("lease", "keep-alive", "--once", lease)
    assert renewed == f"lease {lease} keepalived with TTL(600)\n"
    # Other leases may be listed too, because a killed election candidate's lease takes a while to expire.
    head, *listed = either("lease", "list").splitlines()
    assert head == f"found {len(listed)} leases"
    assert lease in listed
    assert either("lease", "revoke", lease) == f"lease {lease} revoked\n"
    assert either("get", "leased") == ""
    done = either.run("lease", "revoke", lease)
    assert done.returncode == 1
    assert "etcdserver: requested lease not found" in done.stderr


def test_lock(either: Control) -> None:
    """The lock holder prints its key, and the waiter acquires the lock when the holder releases it."""
    with either.started("lock", "job") as first, either.started("lock", "job") as second:
        lines: dict[Running, str] = {}
        (holder_key,) = [line for line in first_line(first, second, lines) if line]
        assert holder_key.startswith("job/")
        holder, waiter = (first, second) if first in lines else (second, first)
        assert holder.interrupt() == 0
        (key,) = [line for line in waiter.lines(1) if line]
        assert key.startswith("job/")
        assert key != holder_key
        assert waiter.interrupt() == 0
    assert either("lock", "job", "--", "sh", "-c", "echo held $ETCD_LOCK_KEY").startswith(
        "held job/"
    )
    assert either.run("lock", "job", "--", "sh", "-c", "exit 7").returncode == 7


def first_line(first: Running, second: Running, lines: dict[Running, str]) -> list[str]:
    """Return the first line that either of the two commands prints."""

    def came() -> bool:
        for each in (first, second):
            if not each._lines.empty():
                (lines[each],) = each.lines(1)
        return bool(lines)

    wait_until(came, "one of two holds the lock")
    assert len(lines) == 1, f"both hold the lock: {lines}"
    return list(lines.values())


def test_elect(either: Control) -> None:
    """The winning candidate publishes its proposal, and observers are notified of each new leader."""
    with either.started("elect", "chair", "--listen") as observer:
        with either.started("elect", "chair", "Ada") as candidate:
            key, proposal = candidate.lines(2)
            assert key.startswith("chair/")
            assert proposal == "Ada"
            assert observer.lines(2) == [key, "Ada"]
            assert candidate.interrupt() == 0
        with either.started("elect", "chair", "Grace") as candidate:
            assert candidate.lines(2)[1] == "Grace"
            assert observer.lines(2)[1] == "Grace"
            # Resign, so that the next election with this name starts without a leader.
            assert candidate.interrupt() == 0


def test_endpoints(ctl: Control, cluster: Cluster) -> None:
    """Check each endpoint's health, status and hash. All must agree on the leader, cluster and history."""
    health = ctl("endpoint", "health").splitlines()
    assert len(health) == 3
    assert all("is healthy: successfully committed proposal" in line for line in health)
    statuses = ctl.json("endpoint", "status", "--cluster")
    assert isinstance(statuses, list)
    assert {each["Endpoint"] for each in statuses} == set(cluster.endpoints)
    leaders = {each["Status"]["leader"] for each in statuses}
    members = {each["Status"]["header"]["member_id"] for each in statuses}
    assert len(leaders) == 1
    assert leaders < members
    assert len(members) == 3
    table = ctl("endpoint", "status", "-w", "table")
    assert "ENDPOINT" in table.upper()
    assert all(endpoint in table for endpoint in cluster.endpoints)

    def hashes() -> set[int]:
        found = ctl.json("endpoint", "hashkv")
        assert isinstance(found, list)
        return {each["HashKV"]["hash"] for each in found}

    wait_until(lambda: len(hashes()) == 1, "every member has the same history")


def test_an_endpoint_that_is_down(ctl: Control, cluster: Cluster) -> None:
    """The failed endpoint is reported on stderr, the others are still shown, and the exit code is nonzero."""
    endpoints = ",".join([cluster.endpoints[0], "127.0.0.1:1"])
    done = ctl.run("--endpoints", endpoints, "--dial-timeout=1s", "endpoint", "health")
    assert done.returncode == 1
    assert f"{cluster.endpoints[0]} is healthy" in done.stdout
    assert "tcp://127.0.0.1:1 is unhealthy" in done.stderr
    assert ctl("--endpoints", f"127.0.0.1:1,{endpoints}", "put", "k", "v") == "OK\n"


def test_adding_a_voter_recommends_a_learner(capsys):
    with testing.Cluster() as alone:
        for flags, port in zip((["--learner"], []), free_ports(2), strict=True):
            add = ["member", "add", f"m{port}", f"--peer-urls=tcp://127.0.0.1:{port}", *flags]
            assert run([f"--endpoints={alone.endpoints}", *add]) == 0
            out, err = capsys.readouterr()
            assert "Note" not in out
            initial = out.partition('ETCD_INITIAL_CLUSTER="')[2].partition('"')[0]
            assert len(parse_initial_cluster(initial)) == (2 if flags else 3)
            assert ("--learner" in err) == (not flags)


def test_a_new_member_needs_a_usable_name_and_is_found_by_its_address():
    with testing.Cluster() as alone, alone.client() as client:
        ctl = [f"--endpoints={alone.endpoints}", "member"]
        add = [*ctl, "add", "--learner", f"--peer-urls=tcp://127.0.0.2:{free_ports(1)[0]}"]
        (first,) = client.member_list().members
        for name in ("a,b", "a=b", "", " a", "a\nb", first.name):
            assert run([*add, name]) == 128
        assert run([*add, "new"]) == 0
        run([*ctl, "remove", "127"])
        assert len(client.member_list().members) == 2
        assert run([*ctl, "remove", "127.0.0.2"]) == 0
        assert len(client.member_list().members) == 1


def test_member_list(ctl: Control, cluster: Cluster) -> None:
    """The listed ids, names and addresses match the configuration."""
    rows = [line.split(", ") for line in ctl("member", "list").splitlines()]
    expected = sorted(
        (f"{node.config.member_id():x}", "started", node.name, node.peer_url)
        for node in cluster.nodes
    )
    assert sorted(tuple(row[:4]) for row in rows) == expected


def test_move_leader(ctl: Control, cluster: Cluster) -> None:
    """The transferee is the leader when the command returns, even though the first endpoint is down."""
    leader = cluster.leader()
    target = cluster.followers()[0]
    from_id, to_id = leader.config.member_id(), target.config.member_id()
    endpoints = [f"tcp://127.0.0.1:{free_ports(1)[0]}", ctl.environment["ETCDCTL_ENDPOINTS"]]
    output = Control(endpoints)("move-leader", f"{to_id:x}")
    assert output == f"Leadership transferred from {from_id:x} to {to_id:x}\n"
    assert cluster.leader() is target


def test_a_mirror_has_all_keys_and_every_change(either: Control, cluster: Cluster) -> None:
    with client_of(cluster) as client:

        def below(prefix: bytes) -> list[bytes]:
            return [each.key.removeprefix(prefix) for each in client.get_prefix(prefix).kvs]

        client.delete_prefix(b"mirror/")
        for each in range(200):
            client.put(b"mirror/from/%03d" % each, b"x" * 10_000)
        arguments = ("--prefix=mirror/from/", "--dest-prefix=mirror/to/", "--max-txn-ops=50")
        with either.started("make-mirror", *arguments, cluster.endpoints[0]):
            wait_until(lambda: len(below(b"mirror/to/")) == 200, "the keys are copied")
            client.txn().then(delete(b"mirror/from/000"), put(b"mirror/from/new", b"1")).commit()
            wait_until(lambda: b"new" in below(b"mirror/to/"), "the change is copied")
            assert below(b"mirror/to/") == below(b"mirror/from/")


@pytest.mark.parametrize("arguments", [("check", "datascale")])
def test_what_is_not_there_says_so(ctl: Control, arguments: tuple[str, ...]) -> None:
    """An etcdctl command that is not implemented yet fails with a clear error message."""
    done = ctl.run(*arguments)
    assert done.returncode != 0
    assert "not implemented yet" in done.stderr


def test_the_installed_command_answers() -> None:
    """The entry point that `make run` refers to exists and works."""
    program = Path(sys.executable).parent / "zetcdctl"
    if not program.exists():
        pytest.skip("zetcd is not installed")
    done = subprocess.run(
        [program, "version"], capture_output=True, check=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.stdout.startswith("zetcdctl version: ")


@pytest.mark.parametrize("value", [b"", b"a\n\xff", b"v" * 300, b"w" * 70_000])
@pytest.mark.parametrize("flags", [[], ["--print-value-only"]])
def test_the_quick_get_prints_what_the_usual_one_prints(
    cluster, monkeypatch, capfdbinary, value, flags
):
    monkeypatch.setattr("zetcd.commands.zetcdctl.quick_path.TIMEOUT_SECONDS", PATIENCE_SECONDS)
    with client_of(cluster) as client:
        client.put("quick/\u00e4".encode(), value, lease=client.lease_grant(600).id)
    for key in ("quick/\u00e4", "quick/absent"):
        arguments = ["--endpoints", ",".join(cluster.endpoints), "get", key, *flags]
        assert run_quickly(arguments, {}) == 0
        quick = capfdbinary.readouterr()
        assert run(arguments) == 0
        assert quick == capfdbinary.readouterr()
        assert bool(quick.out) == (key != "quick/absent")


def test_the_quick_get_leaves_everything_else_to_the_usual_client(cluster, capfdbinary):
    node = cluster.nodes[0]
    there = {"ETCDCTL_ENDPOINTS": node.endpoint}
    for arguments, environment in (
        (["get", "a", "b"], there),
        (["get", "--prefix"], there),
        (["get", "a", "--hex"], there),
        (["del", "a"], there),
        (["get", "a"], there | {"ETCDCTL_WRITE_OUT": "json"}),
        (["get", "a"], there | {"ETCDCTL_USER": "ann:secret"}),
        (["get", "a", f"--endpoints={node.endpoint},http://127.0.0.1:1"], {}),
        (["get", "a", f"--endpoints=127.0.0.1:{node.client_port}"], {}),
        (["get", "a", f"--endpoints=127.0.0.1:{node.peer_port}"], {}),
        # The member rejects this request.
        (["get", "k" * 2_000_000], there),
    ):
        assert run_quickly(arguments, environment) is None
    assert capfdbinary.readouterr() == (b"", b"")


def test_the_entry_point_loads_no_library():
    program = "import sys, zetcd.commands.zetcdctl.main; print({'click', 'zmq', 'msgspec'} & set(sys.modules))"
    assert subprocess.check_output([sys.executable, "-c", program]) == b"set()\n"


def test_a_ttl_takes_a_unit(ctl):
    granted = json.loads(ctl("--json", "lease", "grant", "5m"))
    stored = json.loads(ctl("put", "--ttl", "1h", "timed", "v", "--json"))
    for lease in (granted["ID"], stored["ID"]):
        ctl("lease", "revoke", f"{lease:x}")
    assert (granted["TTL"], stored["TTL"]) == (300, 3600)


def test_the_etcd_port_needs_no_scheme(cluster, capsys):
    address = f"127.0.0.1:{cluster.nodes[0].client_port}"
    assert run(["--endpoints", address, "--dial-timeout=1m", "endpoint", "status"]) == 0
    assert capsys.readouterr().out.startswith(f"http://{address}")


@pytest.mark.parametrize("protocol", ["native_port", "client_port"])
def test_a_timeout_of_zero_means_what_it_means_to_etcdctl(cluster, protocol, capsys, monkeypatch):
    flags = ["--endpoints", f"127.0.0.1:{getattr(cluster.nodes[0], protocol)}"]
    flags += [f"--{each}=0s" for each in ("dial-timeout", "keepalive-time", "keepalive-timeout")]
    assert run([*flags, "--command-timeout=1m", "put", "zero", protocol]) == 0
    assert run([*flags, "--command-timeout=0s", "put", "zero", "too late"]) == 1
    assert run([*flags, "--command-timeout=0s", "lease", "list"]) == 0
    monkeypatch.setenv("ETCDCTL_COMMAND_TIMEOUT", "0s")
    assert run([*flags, "get", "zero", "--print-value-only"]) == 0
    assert capsys.readouterr().out.endswith(f"\n{protocol}\n")


def test_status_waits_for_an_etcd_port_that_opens_later():
    with testing.Cluster() as late:
        address = late.http_endpoints.removeprefix("http://")
        late.kill(member := late.members[0])
        with Control([address]).started("status", "--wait=1h", "-w", "json") as waiting:
            (line,) = waiting.lines(1)
            assert f"tcp://{address}" in line
            late.restart(member)
            # The member's verdict is not always healthy, because it also covers this machine's disk.
            while address in line and line.startswith("Waiting"):
                (line,) = waiting.lines(1)
            assert line.startswith("Waiting") or json.loads(line)["members"]
