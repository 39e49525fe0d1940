"""Reads a machine's files after editors and password managers have saved them."""

from __future__ import annotations

import re
import subprocess
import sys
import textwrap

import pytest
from msgspec.structs import replace

from zetcd.backup.stores.age_keys import Identities, write_identity
from zetcd.commands.etcd.config_file import load_yaml
from zetcd.commands.zetcdctl.member_profile import member_profile
from zetcd.common.keys.curve import UnusableKeys, read_pair, read_public, write_keys
from zetcd.common.keys.encryption import read_keys
from zetcd.config import load_config
from zetcd.config.installation import archive_target
from zetcd.errors import ConfigError, InvalidArgument
from zetcd.setup import archiving, units
from zetcd.setup.host import Host
from zetcd.setup.recovery import archive_named_in, make_recovery_file
from zetcd.setup.secret import read_secret
from zetcd.standby import variables

EDITORS = {
    "byte-order mark": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "indented": lambda text: ("  " + text.replace("\n", "\n\t")).encode(),
    "trailing spaces": lambda text: text.replace("\n", "  \n").encode(),
}
COMMENTS = {
    "UTF-8 comment": lambda text: f"# clé\n{text}".encode(),
}
JOINED = {
    "joined by spaces": lambda text: text.replace("\n", " ").encode(),
    "joined by nothing": lambda text: text.replace("\n", "").encode(),
}
PASTED = {
    "title": lambda text: f"Production cluster\n\n{text}".encode(),
    "quoted": lambda text: f'"{text}"'.encode(),
    "quoted lines": lambda text: re.sub(".+", r"“\g<0>”", text).encode(),
    "cut at 72": lambda text: re.sub(".{72}", r"\g<0>\n", text).encode(),
    "wrapped": lambda text: re.sub(".+", lambda line: textwrap.fill(line[0], 72), text).encode(),
}


def assert_same_meaning(file, read, forms):
    text, meaning = file.read_text(), read(file)
    assert meaning
    for name, save in forms.items():
        file.write_bytes(save(text))
        assert read(file) == meaning, (file.name, name)


def readers_of(host):
    secret = read_secret(host.secret_file)
    (host.directory / "archive.env").write_text("STORE_REGION=north\nAWS_PROFILE=' a '\n")
    (host.directory / "standby.env").write_text('ZETCD_STANDBY_PASSWORD=" a "\n')
    write_keys(host.directory, "alice")
    return {
        "disk.keys": lambda file: read_keys(str(file)).ids,
        "alice.key": lambda file: read_pair(str(file)),
        "alice.pub": lambda file: read_public(str(file)),
        "archive.env": lambda _: archiving.with_edits(host, secret).archive.variables,
        "archive-target.env": lambda file: archive_target(file.parent, sys.exit),
        "standby.env": lambda file: variables.read(file.parent),
        "root.env": lambda file: member_profile(str(file)),
    }


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32", "latin-1"])
def test_a_file_in_another_encoding_is_refused_by_name(host, encoding):
    write_identity(host.directory / "identity")
    others = {"config.toml": load_config, "join.secret": read_secret, "identity": Identities}
    for name, read in (readers_of(host) | others).items():
        file = host.directory / name
        comment = "# clé\n" if encoding == "latin-1" else ""
        file.write_text(comment + file.read_text(), encoding)
        with pytest.raises((OSError, ConfigError, UnusableKeys, SystemExit)) as refusal:
            read(file)
        assert str(file) in str(refusal.value)
        assert "save the file as UTF-8" in str(refusal.value)


def test_a_machines_files_keep_their_meaning(host):
    for name, read in readers_of(host).items():
        assert_same_meaning(host.directory / name, read, EDITORS | COMMENTS)
    assert_same_meaning(host.secret_file, read_secret, EDITORS | JOINED)


@pytest.mark.parametrize("url", ["s3://bucket/prod", "/mnt/two  words # 1"])
def test_a_recovery_file_keeps_its_meaning(tmp_path, url):
    file = tmp_path / "recovery"
    make_recovery_file(Host.of(tmp_path), file, url)
    assert archive_named_in(file) == url
    forms = EDITORS | COMMENTS | JOINED | PASTED
    assert_same_meaning(file, lambda f: (archive_named_in(f), Identities(f).recipients), forms)


def test_an_archives_name_can_end_with_a_space(tmp_path):
    (tmp_path / "prod ").mkdir()
    for name, url in {"directory": f"{tmp_path}/prod ", "bucket": "s3://bucket/prod "}.items():
        make_recovery_file(Host.of(tmp_path), tmp_path / name, url)
        assert archive_named_in(tmp_path / name) == url


def test_a_key_that_is_commented_out_stays_unused(tmp_path):
    public = [write_identity(tmp_path / name) for name in "abc"]
    first, second, third = ((tmp_path / name).read_text() for name in "abc")
    file, retired = tmp_path / "keys", f"# {second.split()[-1]}\n"
    file.write_text(first + retired + third)
    assert Identities(file).recipients == (public[0], public[2])
    assert_same_meaning(file, lambda each: Identities(each).recipients, EDITORS | JOINED)
    file.write_text(retired)
    with pytest.raises(InvalidArgument):
        Identities(file)


def test_a_profile_may_be_written_as_for_a_shell(host):
    forms = {
        "export": lambda text: re.sub("(?m)^(?=.)", "export ", text).encode(),
        "single quotes": lambda text: text.replace('"', "'").encode(),
        "no quotes": lambda text: text.replace('"', "").encode(),
        "unmatched quotes": lambda text: text.replace('"\n', "\n").encode(),
        "comments": lambda text: text.replace("\n", " # checked\n").encode(),
    }
    assert_same_meaning(host.directory / "root.env", lambda file: member_profile(str(file)), forms)


@pytest.mark.parametrize("written", [r"""'a "$b\c'""", r'"a \"\$b\\c"'])
def test_all_environment_files_agree_on_quotes(host, written):
    for file, name in {
        "root.env": "ETCDCTL_KEY",
        "archive.env": "AWS_PROFILE",
        "archive-target.env": "ZETCD_ARCHIVE",
        "standby.env": "ZETCD_STANDBY_KEY",
    }.items():
        with (host.directory / file).open("a") as opened:
            opened.write(f"{name}={written}\n")
    assert {
        member_profile(str(host.directory / "root.env"))["key"],
        archiving.with_edits(host, read_secret(host.secret_file)).archive.variables["AWS_PROFILE"],
        archive_target(host.directory).url,
        variables.read(host.directory)["key"],
    } == {r'a "$b\c'}


def test_a_path_or_a_target_is_not_cut_at_a_quote(host):
    with (host.directory / "root.env").open("a") as opened:
        opened.write('ETCDCTL_KEY=""/a""\nETCDCTL_CERT="/a"b"\n')
    profile = member_profile(str(host.directory / "root.env"))
    assert (profile["key"], profile["cert"]) == ("/a", '/a"b')
    target = host.directory / "archive-target.env"
    target.write_text(target.read_text().replace('"\n', '"/b\n'))
    warnings = []
    assert archive_target(host.directory, warnings.append) is None
    assert str(target) in warnings[0]


@pytest.mark.parametrize(
    ("written", "url"),
    [
        ('"/a #1" # moved', "/a #1"),
        ("'/a'\t#", "/a"),
        ('/a#1  # it\'s "new"', "/a#1"),
        ('"/a"#1', None),
        ('"/a', None),
        ("'/a", None),
    ],
)
def test_a_target_is_read_as_a_shell_reads_it_or_causes_a_warning(tmp_path, written, url):
    warnings = []
    assert (archive_target(tmp_path, warnings.append), warnings) == (None, [])
    text = f'ZETCD_ARCHIVE={written}\nZETCD_ARCHIVE_RECIPIENT="age1"\n'
    (tmp_path / "archive-target.env").write_text(text)
    assert archive_target(tmp_path, warnings.append) == (url and (url, "age1"))
    assert len(warnings) == (url is None)


def in_a_shell(host):
    script = (
        '. ./archive.env; . ./archive-retention.env; echo "$STORE_REGION $ZETCD_ARCHIVE_RETENTION"'
    )
    return subprocess.check_output(["sh", "-c", script], cwd=host.directory, text=True)


def test_a_shell_loses_no_variable(host, init):
    access = replace(read_secret(host.secret_file).archive, variables={"STORE_REGION": "north"})
    archiving.write_variables(host, access)
    files = [host.directory / name for name in ("archive.env", units.RETENTION_NAME)]
    for file in files:
        file.write_text(file.read_text(), "utf-8-sig")
    assert in_a_shell(host) == f"north {units.RETENTION}\n"
    for file in (*files, host.config_file, host.directory / "disk.keys"):
        file.write_bytes(EDITORS["CRLF"](file.read_text("utf-8-sig")))
    assert init().exit_code == 0
    assert in_a_shell(host) == f"north {units.RETENTION}\n"


def test_a_wrapped_url_or_a_damaged_key_is_refused_with_its_line(tmp_path):
    file = tmp_path / "recovery"
    make_recovery_file(Host.of(tmp_path), file, "s3://bucket/prod")
    text = file.read_text()
    for damaged in (text.replace("/prod", "/pr\nod"), text[:-3], text.replace("AGE-", "")):
        file.write_text(damaged)
        with pytest.raises(InvalidArgument, match=f"line 3 of {file}") as refusal:
            archive_named_in(file)
        assert "--identity" not in str(refusal.value)
        assert text[-30:-10] not in str(refusal.value)


@pytest.mark.parametrize(
    ("line", "value", "is_doubtful"),
    [
        ("{}=a#b", "a#b", False),
        (r"{}=a\$b", r"a\$b", False),
        ('{}="a #\rb"', "a #\rb", False),
        ("{}=a\r# comment", "a", False),
        ("# {}=a # old", None, False),
        ("{}=a #b", "a #b", True),
        ("{}='a' # b", "a", True),
        ("export {}=a", None, True),
        ("{} = a", None, True),
        ('{}= "a"', '"a"', True),
        ("{}= 'a'b", "'a'b", True),
    ],
)
def test_a_doubtful_variable_keeps_its_meaning_and_is_reported(tmp_path, line, value, is_doubtful):
    name, warnings = "ZETCD_STANDBY_PASSWORD", []
    (tmp_path / "standby.env").write_text(line.format(name))
    assert variables.read(tmp_path, warnings.append).get("password") == value
    assert [name in each for each in warnings] == [True] * is_doubtful


def test_a_comment_after_an_archives_credential_is_reported(host, capsys):
    (host.directory / "archive.env").write_text("AWS_PROFILE='a' # new\n")
    archiving.with_edits(host, read_secret(host.secret_file))
    assert "AWS_PROFILE" in capsys.readouterr().out


def test_a_huge_file_is_refused(tmp_path):
    file = tmp_path / "standby.env"
    with file.open("wb") as opened:
        opened.truncate(2**24 + 1)
    with pytest.raises(ConfigError, match=str(2**24)):
        load_config(file)
    with pytest.raises(OSError, match=str(2**24)):
        variables.read(tmp_path)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("name = " + "[" * 5000, "nested"),
        ("name" + ".a" * 100 + " = 1", "nested"),
        ("name = " + "9" * 5000, "digits"),
    ],
    ids=["arrays", "tables", "number"],
)
def test_toml_beyond_the_limits_of_its_parser_is_refused(tmp_path, text, cause):
    (tmp_path / "config.toml").write_text(text)
    with pytest.raises(ConfigError, match=cause):
        load_config(tmp_path / "config.toml")


def test_deeply_nested_yaml_is_refused():
    with pytest.raises(ValueError, match="nested"):
        load_yaml("- " * 5000)
