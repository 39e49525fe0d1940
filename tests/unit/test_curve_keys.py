"""Tests that programs can read key files through `zetcd.curve_keys`."""

from zetcd.curve_keys import read_pair, read_public, write_keys


def test_keys_are_written_and_read_under_the_released_name(tmp_path):
    secret, public = write_keys(tmp_path, "app")
    assert list(read_public(str(public))) == [read_pair(str(secret)).public]
