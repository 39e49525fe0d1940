"""Compares zetcdctl's fast path over the etcd API with the regular client, on the same inputs."""

import os
import re
import socket
import subprocess
import sys
import threading

import pytest
from cryptography.hazmat.primitives import serialization

from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, Cluster
from tests.ports import free_ports
from zetcd import __version__
from zetcd.api.http2 import frames
from zetcd.api.http2.hpack import pack_field, pack_status
from zetcd.client import Client, put
from zetcd.commands.zetcdctl import quick_path
from zetcd.commands.zetcdctl.cli import Cli
from zetcd.commands.zetcdctl.main import run
from zetcd.commands.zetcdctl.member_profile import member_profile
from zetcd.commands.zetcdctl.quick_arguments import QuickCommand
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmResponse, AlarmType

pytestmark = pytest.mark.integration

#: The fast path runs in a process of its own, because it disables core dumps. It must load no slow module.
_PROGRAM = f"""
import os, sys
earlier = set(sys.modules)
from zetcd.commands.zetcdctl import quick_path
quick_path.GRPC_SECONDS = quick_path.TIMEOUT_SECONDS = {PATIENCE_SECONDS}
del sys.argv[0]
code = quick_path.run_quickly(sys.argv[1:], os.environ)
assert not {{"click", "typing", "zetcd.errors"}} & (set(sys.modules) - earlier)
sys.exit({{None: 99}}.get(code, code))
"""
_FALLBACK = (99, b"", b"")
_VALUES = {"empty": b"", "\u00e4": b"a\n\xff", "k" * 300: b"v" * 300, "long": b"w" * 700_000}
_TLS = "--cacert {ca} --cert {cert} --key {key}"


@pytest.fixture(scope="module")
def names(tmp_path_factory):
    """Run a member that serves the etcd API with and without TLS, and yield its addresses and files."""
    folder = tmp_path_factory.mktemp("quick")
    authority, other = Authority(folder), Authority(folder, "other")
    issued = authority.issue("member", addresses=("127.0.0.1",))
    stranger, expired = other.issue("stranger"), authority.issue("expired", days=-0.5)
    key = serialization.load_pem_private_key(issued.key.read_bytes(), None)
    form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    locked = key.private_bytes(*form, serialization.BestAvailableEncryption(b"secret"))
    (folder / "locked").write_bytes(locked)
    os.mkfifo(folder / "pipe")
    extra = f"""
[client-transport-security]
cert-file = "{issued.certificate}"
key-file = "{issued.key}"
trusted-ca-file = "{authority.file}"
client-cert-auth = true
"""
    cluster, (port,) = Cluster(folder, 1, extra), free_ports(1)
    (node,) = cluster.nodes
    urls = f'{node.client_url}", "https://127.0.0.1:{port}'
    text = node.config_path.read_text().replace(node.client_url, urls)
    node.config_path.write_text(text)
    with cluster, Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        for name, value in _VALUES.items():
            client.put(name, value)
        yield {
            "client": client, "http": node.client_url, "https": f"https://127.0.0.1:{port}",
            "port": port, "ca": authority.file, "cert": issued.certificate, "key": issued.key,
            "other": other.file, "stranger": stranger, "expired": expired, "folder": folder,
        }  # fmt: skip


@pytest.fixture
def paths(names, monkeypatch, capfdbinary):
    """Return functions that run a shell-like line on the fast path and on the regular client."""

    def prepared(line):
        words = line.format(**names).split()
        while "=" in words[0]:
            monkeypatch.setenv(*words.pop(0).split("="))
        return words

    def outcome(code, *streams):
        return code, *(re.sub(rb"took = \d+(\.\d*[1-9])?(m|\xc2\xb5|)s\n", b"", x) for x in streams)

    def quick(line):
        command = [sys.executable, "-c", _PROGRAM, *prepared(line)]
        done = subprocess.run(command, capture_output=True, check=False, timeout=PATIENCE_SECONDS)
        return outcome(done.returncode, done.stdout, done.stderr)

    def regular(line):
        monkeypatch.setattr(sys, "argv", prepared(line))
        return outcome(run(sys.argv[1:]), *capfdbinary.readouterr())

    return quick, regular


@pytest.mark.parametrize(
    "line",
    [
        *(f"zetcdctl --endpoints {{http}} get {key}" for key in (*_VALUES, "absent")),
        "zetcdctl get empty --print-value-only --endpoints={http},http://127.0.0.1:1",
        "zetcdctl endpoint health --endpoints {http},{http} --cacert unused --dial-timeout=9s",
        "zetcdctl endpoint --endpoints {http},http://localhost:{http_port} health",
        f"etcdctl --endpoints 127.0.0.1:{{port}} {_TLS} get long",
        f"ETCDCTL_API=3 ETCDCTL_KEY=overridden etcdctl endpoint health --endpoints {{https}} {_TLS}",
        "ETCDCTL_ENDPOINTS={https} ETCDCTL_CACERT={ca} ETCDCTL_CERT={cert} ETCDCTL_KEY={key} z get long",
    ],
    ids=lambda line: line[:70],
)
def test_both_paths_print_the_same(paths, names, line):
    quick, regular = paths
    line = line.replace("{http_port}", names["http"].rpartition(":")[2])
    found = quick(line)
    assert found == regular(line)
    assert (found[0], bool(found[1])) == (0, "absent" not in line)


@pytest.mark.parametrize(
    "line",
    [
        "zetcdctl --endpoints {http} put w/1 \u00e4",
        "zetcdctl --endpoints {http} put w/1 --lease {lease} -- -1",
        # This value exceeds the member's window.
        f"etcdctl --endpoints {{https}} {_TLS} put w/{'k' * 20_000} {'v' * 131_000}",
        "zetcdctl --endpoints {http} del w/1",
        "zetcdctl --endpoints {http} del w/absent",
        "zetcdctl --endpoints {http} del w/1 w/3",
        "zetcdctl --endpoints {http} del --from-key w/2",
        f"zetcdctl del w/1 --prefix --endpoints {{https}} {_TLS}",
    ],
    ids=lambda line: line[:70],
)
def test_both_paths_write_the_same(paths, names, line):
    client, found = names["client"], []
    line = line.replace("{lease}", f"{client.lease_grant(600).id:x}")
    for path in paths:
        client.delete("w", range_end=b"\0")
        client.txn().then(*(put(f"w/{each}", "old") for each in range(120))).commit()
        outcome = path(line)
        found.append((outcome, [(x.key, x.value, x.lease) for x in client.get_prefix("w/").kvs]))
    assert found[0] == found[1]
    assert found[0][0][0] == 0


@pytest.mark.parametrize(
    "flags",
    [
        "--cacert {other}",
        "--cacert {folder}/absent",
        "--endpoints https://localhost:{port}",
        "--cert {stranger.certificate} --key {stranger.key}",
        "--cert {expired.certificate} --key {expired.key}",
        "--key {stranger.key}",
    ],
)
def test_neither_path_accepts_a_bad_certificate(paths, flags):
    quick, regular = paths
    line = f"ETCDCTL_ENDPOINTS={{https}} z endpoint health {_TLS} {flags} --command-timeout 1s"
    assert quick(line) == _FALLBACK
    assert regular(line)[:2] == (1, b"")


@pytest.mark.parametrize(
    "line",
    [
        "zetcdctl --endpoints {http} del long --prev-kv",
        "zetcdctl --endpoints {http} del long m --prefix",
        "zetcdctl --endpoints {http} put long",
        "zetcdctl --endpoints {http} put long v --lease x --lease 0",
        "zetcdctl --endpoints {http} put long v --lease 8000000000000000",
        "zetcdctl --endpoints {http} put long v -w json",
        "ETCDCTL_USER=ann:secret zetcdctl --endpoints {http} put long v",
        f"zetcdctl --endpoints {{https}} {_TLS} --cacert {{other}} put long v",
        f"zetcdctl --endpoints {{https}} {_TLS} --key= get long",
        "zetcdctl --endpoints {http} endpoint health --cluster",
        "zetcdctl --endpoints {http} get long --command-timeout 0s",
        "zetcdctl --endpoints {http},http://127.0.0.1:1 endpoint health",
        "zetcdctl --endpoints {http},{https} get long",
        "ETCDCTL_USER=ann:secret zetcdctl --endpoints {http} get long",
        f"zetcdctl --endpoints {{https}} {_TLS} --cacert {{folder}}/pipe get long",
        f"zetcdctl --endpoints {{https}} {_TLS} --key {{folder}}/locked get long",
    ],
)
def test_everything_else_is_left_to_the_regular_client(paths, line):
    assert paths[0](line) == _FALLBACK


@pytest.mark.parametrize("flags", ["--endpoints {http}", "--endpoints {https} " + _TLS])
def test_a_write_can_be_handed_over_at_any_moment(names, monkeypatch, capfd, flags):
    monkeypatch.setattr(quick_path, "GRPC_SECONDS", PATIENCE_SECONDS)
    # Keep the core dumps of the tests' own process enabled.
    monkeypatch.setattr("zetcd.commands.zetcdctl.secrecy._PR_SET_DUMPABLE", -1)
    key, waits = f"handed/{len(flags)}", [0, *(0.0001 * 1.3**each for each in range(20))]
    line = f"put {key} {'v' * 131_000} {flags} --command-timeout {PATIENCE_SECONDS:.0f}s"
    arguments, handovers = line.format(**names).split(), 0
    for seconds in waits:
        monkeypatch.setattr(quick_path, "TIMEOUT_SECONDS", seconds)
        if (outcome := quick_path.run_quickly(arguments, {})) != 0:
            handovers += outcome is not None
            assert run(arguments, 0, outcome) == 0
    assert capfd.readouterr() == ("OK\n" * len(waits), "")
    assert (names["client"].get(key).kvs[0].version, handovers > 0) == (len(waits), True)


def test_a_write_with_an_empty_field_can_be_handed_over_half_sent(names, monkeypatch, capfd):
    monkeypatch.setattr(quick_path, "GRPC_SECONDS", PATIENCE_SECONDS)
    monkeypatch.setattr(quick_path, "TIMEOUT_SECONDS", 0)
    key = "k" * 100_000
    flags = ["--endpoints", names["http"], "--command-timeout", f"{PATIENCE_SECONDS:.0f}s"]
    for arguments in (["put", key, "", *flags], ["del", key, *flags]):
        assert run(arguments, 0, quick_path.run_quickly(arguments, {})) == 0
    assert capfd.readouterr() == ("OK\n1\n", "")


def test_an_alarm_fails_the_health_check(paths, names):
    quick, regular = paths
    client, line = names["client"], "zetcdctl --endpoints {http} endpoint health"
    alarm = client.member_id, AlarmType.NOSPACE
    client.call(AlarmRequest(AlarmAction.ACTIVATE, *alarm), AlarmResponse)
    try:
        assert quick(line) == _FALLBACK
        assert b"Active Alarm(s): NOSPACE" in regular(line)[2]
    finally:
        client.call(AlarmRequest(AlarmAction.DEACTIVATE, *alarm), AlarmResponse)


@pytest.mark.parametrize("name", ["zetcdctl", "etcdctl"])
@pytest.mark.parametrize("has_profile", [False, True])
@pytest.mark.parametrize("endpoints", ["", "db:22379", "http://db:1", "https://[::1]:1"])
@pytest.mark.parametrize("cacert", ["", "ca.pem"])
def test_both_paths_choose_the_same_endpoints_and_files(
    tmp_path, monkeypatch, name, has_profile, endpoints, cacert
):
    path = tmp_path / "root.env"
    if has_profile:
        own = "ENDPOINTS=https://own:2379", "CACERT=a", "CERT=b", "KEY=c"
        path.write_text("".join(f"ETCDCTL_{each}\n" for each in own))
    monkeypatch.setattr(member_profile, "__defaults__", (str(path),))
    monkeypatch.setattr(sys, "argv", [name])
    given = {flag: text for flag, text in (("endpoints", endpoints), ("cacert", cacert)) if text}
    arguments = ["endpoint", "health", *(f"--{flag}={text}" for flag, text in given.items())]
    is_native = not endpoints and name == "zetcdctl" and (cacert or not has_profile)
    if is_native or (endpoints == "db:22379" and not cacert and (has_profile or name != "etcdctl")):
        with pytest.raises(ValueError, match=r"native|probe"):
            QuickCommand(arguments, {})
        return
    command, cli = QuickCommand(arguments, {}), Cli(given=set(given))
    for flag, text in given.items():
        setattr(cli.flags, flag, text)
    options = cli.options()
    assert options.endpoints == tuple(f"{command.scheme}://{h}:{p}" for h, p in command.addresses)
    assert command.files == [options.tls.ca_file, options.tls.cert_file, options.tls.key_file]


def _headers(block, flags=frames.END_STREAM):
    return frames.pack_frame(frames.HEADERS, frames.END_HEADERS | flags, 1, block)


_START = _headers(pack_status(200), 0)
_EMPTY = frames.pack_frame(frames.DATA, 0, 1, bytes(5))
_OK = _headers(pack_field(b"grpc-status", b"0"))


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (_START + _EMPTY + _OK, 0),
        (_START + _EMPTY + _headers(pack_field(b"grpc-status", b"14")), None),
        (_START + _EMPTY + _headers(b""), None),
        (_START + _EMPTY, None),
        (_START + _OK, None),
        (_START + _EMPTY + _EMPTY + _OK, None),
        (_headers(pack_status(503), 0) + _EMPTY + _OK, None),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", None),
    ],
    ids=["ok", "error", "no status", "cut", "no message", "two messages", "503", "HTTP/1"],
)
def test_only_one_message_with_status_zero_is_a_success(monkeypatch, answer, code):
    monkeypatch.setattr(quick_path, "GRPC_SECONDS", PATIENCE_SECONDS)
    received = []

    def serve():
        with server.accept()[0] as connection, connection.makefile("rb") as incoming:
            connection.sendall(answer)
            connection.shutdown(socket.SHUT_WR)
            received.append(incoming.read())

    with socket.create_server(("127.0.0.1", 0)) as server:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        environment = {"ETCDCTL_ENDPOINTS": f"http://127.0.0.1:{server.getsockname()[1]}"}
        assert quick_path.run_quickly(["get", "a"], environment) == code
        thread.join(PATIENCE_SECONDS)
    assert pack_field(b"user-agent", f"zetcdctl/{__version__}".encode()) in received[0]


def test_a_silent_member_is_left_to_the_regular_client():
    with socket.create_server(("127.0.0.1", 0)) as server:
        environment = {"ETCDCTL_ENDPOINTS": f"http://127.0.0.1:{server.getsockname()[1]}"}
        assert quick_path.run_quickly(["get", "a"], environment) is None


@pytest.mark.parametrize(
    ("command", "flags", "libraries"),
    [
        ("member list", "--endpoints {native}", {"zmq"}),
        ("put a b --prev-kv", "--endpoints {http}", set()),
        ("lease grant 60", "--endpoints {https} " + _TLS, {"ssl"}),
    ],
)
def test_the_regular_client_imports_only_what_a_command_uses(names, command, flags, libraries):
    program = (
        "import atexit, sys, zetcd.commands.zetcdctl.main as m; "
        "atexit.register(lambda: print(*sys.modules)); m.main()"
    )
    line = f"{command} {flags} --command-timeout {PATIENCE_SECONDS}s"
    arguments = line.format(native=names["client"].endpoint, **names).split()
    loaded = subprocess.check_output([sys.executable, "-c", program, *arguments], text=True).split()
    slow = {"logging", "ssl", "zetcd.health", "zetcd.messages.raft", "zmq"}
    assert slow.intersection(loaded) == libraries


@pytest.mark.parametrize("flags", ["--endpoints {http}", "--endpoints {https} " + _TLS])
def test_a_write_loads_only_two_small_modules_more_than_a_read(names, flags):
    """Imports take most of a command's time, so this keeps a write about as fast as a read."""

    def loaded(command):
        program = _PROGRAM.replace("sys.exit(", "print(*sys.modules); sys.exit(")
        arguments = f"zetcdctl {command} {flags}".format(**names).split()
        output = subprocess.check_output([sys.executable, "-c", program, *arguments], text=True)
        return set(output.splitlines()[-1].split())

    more = (loaded("put a b --lease 0") | loaded("del a --prefix")) - loaded("get a")
    assert more == {"zetcd.commands.zetcdctl.key_text", "zetcd.common.prefixes"}
