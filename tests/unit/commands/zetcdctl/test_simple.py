"""Tests that the settings printed by `member add` work when they are pasted as instructed."""

from __future__ import annotations

import re
import shlex
import subprocess
import tomllib
from pathlib import Path

import pytest

from zetcd.commands.etcd.checks import check
from zetcd.commands.etcd.command_line import add_environment
from zetcd.commands.etcd.settings import Settings
from zetcd.commands.etcd.translation import translate
from zetcd.commands.zetcdctl.printer import MemberAdded
from zetcd.commands.zetcdctl.simple import added_lines
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.rules import key_of
from zetcd.config.tree import SECTIONS
from zetcd.errors import ConfigError
from zetcd.messages.cluster import Member, MemberAddResponse
from zetcd.messages.kv import ResponseHeader


def added(old: str, new: str, client: str = "http://10.0.0.1:2379") -> MemberAdded:
    """Return the result of adding a second member to a single-member cluster."""
    member = Member(2, "", tuple(new.split(",")))
    members = (Member(1, "n1", (old,), (client,)), member)
    response = MemberAddResponse(ResponseHeader(0, 1), member, members)
    return MemberAdded("n2", new, 7, response, is_human_readable=True)


def pasted_configuration(what: MemberAdded, path: Path) -> Config:
    """Save the configuration file section of the output to a file, and load it."""
    lines = list(added_lines(what))
    path.write_text("\n".join(lines[lines.index("# Settings for the zetcd configuration file:") :]))
    return load_config(path)


def pasted_environment(what: MemberAdded) -> Config:
    """Configure `zetcd etcd` from the printed environment variables, parsing them as a shell would."""
    words = [shlex.split(each) for each in added_lines(what) if each.startswith("ETCD_")]
    environment = dict(word.split("=", 1) for (word,) in words)
    settings = Settings()
    add_environment(settings, environment)
    check(settings)
    return config_from_table(translate(settings).table)


@pytest.mark.parametrize(
    ("old", "new", "listens"),
    [
        ("http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.2:2379"),
        ("http://n1:2380", "http://n2:2380", "http://0.0.0.0:2379"),
        ("http://127.0.0.1:2380", "http://127.0.0.1:3380", "http://127.0.0.1:3379"),
        ("http://[fd00::1]:2380", "http://[fd00::2]:2380", "http://[fd00::2]:2379"),
        (
            "http://10.0.0.1:2380",
            "http://10.0.0.2:2380,http://10.1.0.2:2380",
            "http://10.0.0.2:2379",
        ),
    ],
)
def test_both_forms_start_the_same_member(old: str, new: str, listens: str, tmp_path: Path) -> None:
    what = added(old, new)
    for config in (pasted_configuration(what, tmp_path / "n2.toml"), pasted_environment(what)):
        assert config.name == "n2"
        assert config.initial_cluster_state == "existing"
        assert config.initial_advertise_peer_urls == tuple(new.split(","))
        assert config.listen_client_urls == (listens,)
        assert len(config.listen_peer_urls) == len(new.split(","))


@pytest.mark.parametrize(
    ("host", "native"),
    [
        ("127.0.0.4", "127.0.0.4"),
        ("[::1]", "[::1]"),
        ("10.0.0.2", "127.0.0.1"),
        ("n2", "127.0.0.1"),
    ],
)
def test_the_native_port_stays_on_the_loopback_address_of_the_member(host, native, tmp_path):
    what = added("http://127.0.0.1:2380", f"http://{host}:2380")
    config = pasted_configuration(what, tmp_path / "n2.toml")
    assert config.listen_native_client_urls == (f"tcp://{native}:2382",)


@pytest.mark.parametrize("peer", ["tcp://127.0.0.1:3380", "tcp://127.0.0.2:2380", "tcp://n1:2382"])
def test_a_second_tls_member_on_a_machine_has_no_native_port(peer):
    lines = added_lines(added("tcp://127.0.0.1:2380", peer, "https://127.0.0.1:2379"))
    printed = tomllib.loads("\n".join(each for each in lines if " = " in each))
    tls = {"client-transport-security": {"cert-file": "a.crt", "key-file": "a.key"}}
    assert config_from_table(printed | tls).gateway.native_processes == 0


@pytest.mark.parametrize("client", ["http://localhost:2379", "http://[::1]:1", "unix://etcd:0"])
def test_clients_stay_local_if_those_of_the_other_members_are(client, tmp_path):
    what = added("http://n1:2380", "http://n2:2380", client)
    for config in (pasted_configuration(what, tmp_path / "n2.toml"), pasted_environment(what)):
        assert config.listen_client_urls == ("http://127.0.0.1:2379",)
        assert config.advertise_client_urls == config.listen_client_urls


def test_urls_of_the_native_kind_can_be_pasted_in_both_forms(tmp_path: Path) -> None:
    what = added("tcp://10.0.0.1:2380", "tcp://10.0.0.2:2380")
    config = pasted_configuration(what, tmp_path / "n2.toml")
    assert config.listen_peer_urls == ("tcp://10.0.0.2:2380",)
    assert pasted_environment(what).initial_cluster == config.initial_cluster


def test_what_tls_needs_beside_it_is_named(tmp_path: Path) -> None:
    what = added("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.1:2379")
    (note,) = [each for each in added_lines(what) if "from another member" in each]
    sections = re.findall(r"\[([\w-]+)\]", note)
    assert sections == ["peer-transport-security", "client-transport-security"]
    assert set(sections) <= {key_of(each) for each in SECTIONS}
    assert "encryption-key-file" in added_lines(what)[-1]
    with pytest.raises(ConfigError) as refusal:
        pasted_configuration(what, tmp_path / "n2.toml")
    assert "peer-" in str(refusal.value)


def test_a_program_reads_nothing_but_variables() -> None:
    lines = added_lines(added("http://a:2380", "http://b:2380")._replace(is_human_readable=False))
    assert all(each[:5] in ("", "ETCD_") or each.startswith("# ") for each in lines[2:])


def test_etcdctl_prints_only_the_variables_of_etcd(monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["etcdctl"])
    names = [each.partition("=")[0] for each in added_lines(added("http://a:1", "http://b:1"))[2:]]
    initial = ("CLUSTER", "ADVERTISE_PEER_URLS", "CLUSTER_STATE")
    assert names == ["ETCD_NAME", *(f"ETCD_INITIAL_{each}" for each in initial)]


def test_a_replacement_shows_people_only_what_the_cluster_knows() -> None:
    what = added("tcp://localhost:1380", "tcp://localhost:2380")._replace(is_replacement=True)
    text = "\n".join(added_lines(what))
    known = ["name", "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-state"]
    assert re.findall(r"(\S+) = ", text) == known
    assert set(re.findall(r"://([\w.:]+)", text)) == {"localhost:1380", "localhost:2380"}
    assert "old member's" in text


def test_programs_get_all_variables_of_a_replacement_and_guesses_are_marked() -> None:
    new = added("http://a:2380", "http://b:2380")._replace(is_human_readable=False)
    replacement = new._replace(is_replacement=True)
    assert pasted_environment(replacement) == pasted_environment(new)
    assert all("were guessed" in "".join(added_lines(each)) for each in (new, replacement))


@pytest.mark.parametrize("name", ["$(touch ran)", "`touch ran`", "a'\"\\!b", "a\ntouch ran", "é"])
def test_a_name_stays_text_in_a_shell_and_in_the_file(name, tmp_path):
    usual = added("http://n1:2380", "http://n2:2380")
    lines = added_lines(
        MemberAdded(name, usual.peer_urls, 7, usual.response, is_human_readable=True)
    )
    script = "\n".join([*lines[1:], 'printf %s "$ETCD_NAME"']).encode()
    done = subprocess.run(["sh"], input=script, cwd=tmp_path, capture_output=True, check=True)
    assert (done.stdout.decode(), list(tmp_path.iterdir())) == (name, [])
    assert tomllib.loads(next(x for x in lines if x.startswith("name = "))) == {"name": name}
