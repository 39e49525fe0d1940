"""Tests for warnings about addresses that a member advertises but does not listen on."""

from __future__ import annotations

import pytest

from zetcd.config import config_from_table
from zetcd.config.warnings import unreachable_url_warnings

ANYWHERE = "http://10.0.0.4:2380"


@pytest.mark.parametrize(
    ("table", "keys"),
    [
        ({}, []),
        ({"initial-advertise-peer-urls": [ANYWHERE]}, ["listen-peer-urls"]),
        ({"advertise-client-urls": ["http://n4:2379"]}, ["listen-client-urls"]),
        ({"initial-advertise-peer-urls": [ANYWHERE], "listen-peer-urls": [ANYWHERE]}, []),
        ({"advertise-native-client-urls": ["tcp://n4:2382"]}, ["listen-native-client-urls"]),
    ],
)
def test_what_others_are_told_must_be_listened_on(
    table: dict[str, object], keys: list[str]
) -> None:
    table = {"listen-client-urls": ["http://127.0.0.1:2379"], **table}
    found = list(unreachable_url_warnings(config_from_table(table)))
    assert [each.key for each in found] == keys
    assert all("://0.0.0.0:" in each.mend for each in found)
