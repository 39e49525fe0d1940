"""Tests the charts as `make release` packages them."""

import subprocess

import pytest
import yaml

from tests.charts.rendering import ROOT
from tools.release.__main__ import package_chart


@pytest.mark.charts
@pytest.mark.parametrize("name", ["zetcd", "zetcd-operator"])
def test_a_released_chart_pulls_the_released_image(tmp_path, name):
    package_chart(ROOT / "charts" / name, "example.org/me", tmp_path)
    values = subprocess.check_output(["helm", "show", "values", *tmp_path.glob("*.tgz")])
    assert yaml.safe_load(values)["image"]["repository"] == "example.org/me/zetcd"
