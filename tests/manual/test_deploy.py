"""Tests the Prometheus, Grafana and systemd files in deploy/."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from bench.peers.build import PROGRAMS_DIR, locked
from tests.bounded import run_bounded
from zetcd.backup.prove import METRICS
from zetcd.telemetry.metrics.definitions import DEFINITIONS

DEPLOY = Path(__file__).parents[2] / "deploy"
METRIC = re.compile(r"\b(?:etcd|zetcd|grpc|process|os)_\w+")


@pytest.fixture(scope="session")
def promtool() -> Path:
    """Return the path of promtool. If it is not installed, extract it from the Debian package."""
    if (installed := shutil.which("promtool")) is not None:
        return Path(installed)
    unpacked = PROGRAMS_DIR / "promtool"
    with locked("promtool"):
        if not unpacked.exists():
            _unpack(unpacked)
    return unpacked


def _unpack(target: Path) -> None:
    if shutil.which("apt-get") is None or os.getuid() != 0:
        pytest.skip("promtool is not installed")
    folder = PROGRAMS_DIR / "prometheus"
    folder.mkdir(exist_ok=True)
    try:
        # promtool is a separate package in Debian 13, but part of the prometheus package in Debian 12.
        download = "apt-get download -qq promtool || apt-get download -qq prometheus"
        script = f"apt-get update -qq; ({download}) && dpkg-deb -x prom*.deb ."
        code, said = run_bounded(["bash", "-c", script], folder, 110)
        if code != 0:
            pytest.skip(f"promtool cannot be had here: {said.strip()[-200:]}")
        shutil.copy(folder / "usr/bin/promtool", target)
    finally:
        shutil.rmtree(folder)


@pytest.mark.timeout(600)
def test_alerts_fire_when_they_must_and_rest_while_all_is_well(promtool: Path) -> None:
    done = subprocess.run(
        [promtool, "test", "rules", "alerts-test.yml"],
        cwd=DEPLOY,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name", ["alerts.yml", "dashboard.json"])
def test_every_metric_that_is_looked_at_exists(name: str) -> None:
    named = set(METRIC.findall((DEPLOY / name).read_text()))
    named -= {label for each in DEFINITIONS.values() for label in each.labels}
    known = {each + end for each in DEFINITIONS for end in ("", "_bucket")} | METRICS.keys()
    assert len(named) >= 10
    assert sorted(named - known) == []


def test_the_manual_says_what_to_do_about_each_alert() -> None:
    alerts = re.findall(r"alert: (\w+)", (DEPLOY / "alerts.yml").read_text())
    manual = (DEPLOY.parent / "docs/monitoring.md").read_text()
    assert alerts == re.findall(r"^\| `(Zetcd\w+)` \|", manual, re.MULTILINE)


def test_panels_of_the_dashboard_do_not_cover_each_other() -> None:
    taken: set[tuple[int, int]] = set()
    for panel in json.loads((DEPLOY / "dashboard.json").read_text())["panels"]:
        place = panel["gridPos"]
        cells = {
            (x, y)
            for x in range(place["x"], place["x"] + place["w"])
            for y in range(place["y"], place["y"] + place["h"])
        }
        assert not taken & cells, panel["title"]
        taken |= cells


def test_systemd_understands_the_units(tmp_path: Path) -> None:
    if shutil.which("systemd-analyze") is None:
        pytest.skip("systemd is not installed")
    for unit in (
        "zetcd.service",
        "zetcd-archive.service",
        "zetcd-standby.service",
        "zetcd-backup.service",
        "zetcd-backup.timer",
        "zetcd-backup-proof.service",
        "zetcd-backup-proof.timer",
    ):
        text = (DEPLOY / unit).read_text()
        # Replace the unit's executable, because it is only installed on the target machines.
        (tmp_path / unit).write_text(
            re.sub(r"^(ExecStart\w*=[-+]*)\S+", r"\1/bin/true", text, flags=re.MULTILINE)
        )
    units = [str(each) for each in sorted(tmp_path.iterdir())]
    done = subprocess.run(
        ["systemd-analyze", "verify", *units], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "zetcd" not in done.stderr
