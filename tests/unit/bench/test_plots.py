"""Tests for plots. They are skipped without matplotlib, which is in a separate dependency group."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.report.plots import write_plots
from tests.unit.bench.samples import curve, published, session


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


def test_the_overview_has_one_panel_which_counts_the_calls_that_a_stall_failed(tmp_path):
    pytest.importorskip("matplotlib", reason="in the dependency group bench")
    made = published()
    made.versions = {"etcd": "v3.7.5", "zetcd": "0.9.0 compiled"}
    (panel,) = write_plots(made, tmp_path).values()
    assert "etcd 3.7.5: 1 of 4 failed" in panel.read_text()
    assert "zetcd 0.9.0: 0 of 4 failed" in panel.read_text()
