"""Compares the user, role and auth commands of zetcdctl and etcdctl 3.7, each run against its own etcd."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.servers import started_etcd

# Building etcd for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

ROOT = ("--user", "root:pw")
AL = ("--user", "al:a:l")
#: The command lines to run, in order, each with its standard input.
COMMANDS: tuple[tuple[tuple[str, ...], str], ...] = (
    (("auth", "status"), ""),
    (("auth", "enable"), ""),
    (("user", "add", "root:pw"), ""),
    (("user", "add", "al"), "a:l\na:l\n"),
    (("user", "add", "al:x"), ""),
    (("user", "add", "cn", "--no-password"), ""),
    (("user", "add", "bo", "--new-user-password=bo"), ""),
    (("user", "add", "ev", "--interactive=false"), "word more\n"),
    (("user", "add", "no"), "\n"),
    (("user", "add", "no"), "a\nb\n"),
    (("user", "get", "al"), ""),
    (("role", "add", "r"), ""),
    (("role", "add", "r"), ""),
    (("role", "grant-permission", "r", "readwrite", "foo"), ""),
    (("role", "grant-permission", "r", "read", "/x/", "--prefix"), ""),
    (("role", "grant-permission", "r", "write", "a", "c"), ""),
    (("role", "grant-permission", "r", "READ", "z", "--from-key"), ""),
    (("role", "grant-permission", "r", "read", "c", "a"), ""),
    (("role", "grant-permission", "nope", "read", "a"), ""),
    (("role", "grant-permission", "r", "own", "a"), ""),
    (("role", "get", "r"), ""),
    (("role", "get", "r", "-w", "table"), ""),
    (("role", "get", "nope"), ""),
    (("role", "revoke-permission", "r", "a", "c"), ""),
    (("role", "revoke-permission", "r", "a", "c"), ""),
    (("role", "revoke-permission", "r", "z", "--from-key"), ""),
    (("role", "revoke-permission", "r", "foo"), ""),
    (("role", "grant-permission", "r", "readwrite", "foo"), ""),
    (("user", "grant-role", "al", "r"), ""),
    (("user", "grant-role", "al", "nope"), ""),
    (("user", "get", "al"), ""),
    (("auth", "enable"), ""),
    (("put", "foo", "1"), ""),
    ((*AL, "put", "foo", "1"), ""),
    ((*AL, "get", "bar"), ""),
    ((*AL, "user", "list"), ""),
    (("--user", "al", "get", "foo"), "a:l\n"),
    (("--user", "al", "--password", "a:l", "get", "foo"), ""),
    (("--user", "al:wrong", "get", "foo"), ""),
    (("auth", "status"), ""),
    ((*ROOT, "auth", "status"), ""),
    ((*ROOT, "auth", "status", "-w", "json"), ""),
    ((*ROOT, "auth", "status", "-w", "fields"), ""),
    ((*ROOT, "role", "list"), ""),
    ((*ROOT, "role", "get", "root"), ""),
    ((*ROOT, "role", "get", "root", "-w", "json"), ""),
    ((*ROOT, "user", "passwd", "al"), "new\nnew\n"),
    (("--user", "al:new", "get", "foo"), ""),
    ((*ROOT, "user", "revoke-role", "al", "r"), ""),
    ((*ROOT, "user", "revoke-role", "al", "r"), ""),
    ((*ROOT, "user", "revoke-role", "root", "root"), ""),
    ((*ROOT, "user", "delete", "root"), ""),
    ((*ROOT, "user", "delete", "al"), ""),
    ((*ROOT, "role", "delete", "r"), ""),
    ((*ROOT, "auth", "disable"), ""),
    (("get", "foo"), ""),
)
#: Matches output to ignore: cluster and member ids, log lines from etcdctl's client library, the warning that is
#: printed when stdin is not a terminal, and the advice that zetcdctl adds to etcdctl's error for an empty password.
OWN = re.compile(
    r'(?<="cluster_id":)\d+|(?<="member_id":)\d+|(?<="ClusterID" : )\d+|(?<="MemberID" : )\d+'
    r'|^\{"level".*\n|^stty: .*\n'
    r"|(?<=^Error: empty password): type one, or create the user with user add --no-password$",
    re.MULTILINE,
)
#: Matches password prompts. etcdctl prompts on stdout, whereas zetcdctl prompts on stderr so that stdout contains only
#: the command's result.
QUESTION = re.compile(r"(?:Password(?: of \w+)?|Type password of \w+ again for confirmation): \n?")


def done(program: Sequence[str], arguments: tuple[str, ...], typed: str) -> tuple[object, ...]:
    """Run a command and return its exit code, prompts, stdout and stderr."""
    ended = subprocess.run(
        [*program, *arguments], input=typed, capture_output=True, text=True, check=False, timeout=60
    )
    texts = [OWN.sub("", each) for each in (ended.stdout, ended.stderr)]
    questions = [each.strip() for text in texts for each in QUESTION.findall(text)]
    return ended.returncode, questions, *(QUESTION.sub("", text) for text in texts)


def test_zetcdctl_prints_what_etcdctl_prints(tmp_path: Path) -> None:
    try:
        etcdctl = build_program("etcdctl")
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    with started_etcd(tmp_path / "a") as one, started_etcd(tmp_path / "b") as other:
        own = (sys.executable, "-m", "zetcd.commands.zetcdctl.main", "--endpoints", f"http://{one}")
        theirs = (str(etcdctl), "--endpoints", f"http://{other}")
        differences = [
            f"{' '.join(arguments)}\n  zetcdctl {found}\n  etcdctl  {expected}"
            for arguments, typed in COMMANDS
            if (found := done(own, arguments, typed))
            != (expected := done(theirs, arguments, typed))
        ]
    assert not differences, "\n" + "\n".join(differences)
