"""Tests for plots. They are skipped without matplotlib, which is in a separate dependency group."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.report.plots import write_plots
from tests.unit.bench.samples import curve, session


def test_plots_are_png_and_svg_and_the_same_each_time(tmp_path: Path) -> None:
    pytest.importorskip("matplotlib", reason="in the dependency group bench")
    made = session()
    made.curve = curve()
    first = write_plots(made, tmp_path)
    assert list(first) == ["Throughput", "Latency", "Latency against load", "Slow disks", "A stall"]
    texts = {title: path.read_bytes() for title, path in first.items()}
    assert all(path.with_suffix(".png").stat().st_size > 1000 for path in first.values())
    again = write_plots(made, tmp_path)
    assert {title: path.read_bytes() for title, path in again.items()} == texts
