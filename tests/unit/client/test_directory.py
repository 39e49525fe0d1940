"""Tests how a client reads the directory that `zetcd grant` writes."""

import pytest

from zetcd.client import AsyncClient, Client
from zetcd.common.keys.curve import KeyPair
from zetcd.errors import InvalidArgument

#: These files have had this form since 0.5.0, the first release with the command.
FILES = {
    "client.env": 'ETCDCTL_ENDPOINTS="https://127.0.0.1:2379,https://[::1]:3379"\nETCDCTL_CACERT="ca.crt"\n',
    "owner": "shop at zetcd 0a1b2c3d\n",
    "password": "secret",
    "members.pub": KeyPair.new("members").public_line(),
}


@pytest.fixture
def directory(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    return tmp_path


def options_of(directory, kind=Client, **given):
    client = kind.from_directory(directory, **given)
    client.close()
    assert type(client) is kind
    return client.options


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_the_directory_gives_endpoints_keys_and_login(directory, kind):
    options = options_of(str(directory), kind)
    assert options.endpoints == ("tcp://127.0.0.1:2382", "tcp://[::1]:3382")
    assert (options.user, options.password) == ("shop", "secret")
    assert options.curve.server_keys_file == str(directory / "members.pub")


def test_files_that_an_editor_has_saved_give_the_same_options(directory):
    clean = options_of(directory)
    for name, text in FILES.items():
        (directory / name).write_text(text.rstrip() + "\n", "utf-8-sig", newline="\r\n")
    assert options_of(directory) == clean


def test_arguments_take_precedence_and_replace_their_files(directory):
    for name in ("client.env", "password"):
        (directory / name).unlink()
    options = options_of(directory, endpoints="127.0.0.1:1", password="other", timeout=9)
    assert options.endpoints == ("tcp://127.0.0.1:1",)
    assert (options.user, options.password, options.timeout) == ("shop", "other", 9)
    with pytest.raises(TypeError, match="timeuot"):
        options_of(directory, endpoints="127.0.0.1:1", password="other", timeuot=9)


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("damage", ["missing", "unreadable", "empty", "utf-16"])
def test_a_bad_file_is_named(directory, name, damage):
    file = directory / name
    file.unlink()
    if damage == "unreadable":
        file.mkdir()
    elif damage != "missing":
        file.write_bytes(b"" if damage == "empty" else FILES[name].encode(damage))
    with pytest.raises(InvalidArgument) as raised:
        Client.from_directory(directory)
    assert str(file) in str(raised.value)


@pytest.mark.parametrize("text", ["OTHER=1", "ETCDCTL_ENDPOINTS=", "ETCDCTL_ENDPOINTS=db1:x"])
def test_bad_endpoints_are_refused_instead_of_the_default_being_used(directory, text):
    (directory / "client.env").write_text(text)
    with pytest.raises(InvalidArgument, match=r"client\.env"):
        Client.from_directory(directory)


@pytest.mark.parametrize("path", ["", None])
def test_an_unset_path_does_not_mean_the_working_directory(directory, monkeypatch, path):
    monkeypatch.chdir(directory)
    with pytest.raises(InvalidArgument, match="path"):
        Client.from_directory(path)
