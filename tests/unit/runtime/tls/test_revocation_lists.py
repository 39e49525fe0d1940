"""Tests that damage to a file of revocation lists is noticed, and admits nobody."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from tests.certificates import Authority
from zetcd.commands.main import main
from zetcd.config import load_config
from zetcd.errors import ConfigError
from zetcd.runtime.tls.certificates import with_certificates
from zetcd.runtime.tls.revocation_lists import Revocations, read_revocations


@pytest.fixture
def lists(tmp_path):
    """Return three PEM lists that revoke 1, 2 and 3, and a DER list that revokes 4."""
    authority = Authority(tmp_path / "authority")
    return [authority.revoke(tmp_path / "list", n, is_der=n == 4).read_bytes() for n in range(1, 5)]


def read(tmp_path, content):
    (tmp_path / "list").write_bytes(content)
    return read_revocations(str(tmp_path / "list"))


def test_every_list_counts(tmp_path, lists):
    first, second, third, der = lists
    certificate = Authority(tmp_path / "other").file.read_bytes()
    for content, serials in (
        (certificate + first + b"# comment\n" + second + third + certificate, {1, 2, 3}),
        (first + der + third, {1, 3, 4}),
        (der + first + b"\n", {1, 4}),
        (der + der, {4}),
    ):
        assert read(tmp_path, content) == Revocations(frozenset(serials))
    assert read_revocations("") == Revocations()


def test_a_list_that_is_cut_off_anywhere_is_noticed(tmp_path, lists):
    first, second, _, der = lists
    for last in (second.strip(), der):
        for size in range(1, len(last)):
            assert read(tmp_path, first + last[:size]) == ({1}, True, True), size


def test_the_lists_beside_a_damaged_one_count(tmp_path, lists):
    first, second, third, der = lists
    for content, serials in (
        (first[:100] + second, {2}),
        (first + second[:100] + third, {1, 3}),
        (first + second[40:] + third, {1, 3}),
        (first + second[40:], {1}),
        (first + der[:100] + third, {1, 3}),
        (first + second[:100] + der, {1, 4}),
        (b"rubbish", set()),
        (b"", set()),
    ):
        assert read(tmp_path, content) == (serials, True, True)


def test_a_reload_of_a_damaged_file_only_adds(tmp_path, lists):
    first, second, third, _ = lists
    damaged = read(tmp_path, third + second[:100])
    kept = damaged.after(read(tmp_path, first + second))
    assert kept == damaged.after(kept) == ({1, 2, 3}, True, False)
    assert damaged.after(damaged).refuses_all
    assert read(tmp_path, first).after(damaged) == Revocations(frozenset({1}))


@pytest.mark.parametrize("side", ["client", "peer"])
def test_only_the_peers_damaged_list_fails_a_start_and_the_check(tmp_path, lists, side):
    read(tmp_path, lists[0] + lists[1][:100])
    file, section = tmp_path / "config.toml", f"{side}-transport-security"
    file.write_text(f'[{section}]\nclient-crl-file = "{tmp_path}/list"')
    checked = CliRunner().invoke(main, ["config", "check", str(file)])
    assert f"{section}.client-crl-file" in checked.output
    assert bool(checked.exit_code) == (side == "peer")
    if side == "peer":
        with pytest.raises(ConfigError, match="client-crl-file"):
            with_certificates(load_config(file))
    else:
        with_certificates(load_config(file))
