"""Tests that every standalone benchmark can be found and started."""

from __future__ import annotations

import sys

import pytest

from bench import experiments
from bench.__main__ import main, parser


@pytest.mark.slow
@pytest.mark.parametrize("name", experiments.summaries())
def test_an_experiment_is_listed_and_has_its_own_help(name, monkeypatch, capsys) -> None:
    assert name in parser().format_help()
    monkeypatch.setattr(sys, "argv", ["bench", name, "--help"])
    with pytest.raises(SystemExit, match="0"):
        main()
    assert f"python -m bench {name}" in " ".join(capsys.readouterr().out.split())
