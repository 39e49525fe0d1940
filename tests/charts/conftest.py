"""Fixtures shared by the Helm chart tests."""

import pytest

from tests.apiserver import serving


@pytest.fixture
def apiserver(tmp_path):
    with serving(tmp_path) as server:
        yield server
