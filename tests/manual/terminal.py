"""Runs command blocks and scripts on the example machines."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.bounded import run_bounded
from tests.integration.cluster import wait_until
from tests.manual.blocks import Block, page_chapters
from tests.manual.machines import HOME, Machine, deliver
from zetcd.common.compiled import is_compiled

ROOT = Path(__file__).parents[2]
#: The cluster's initial machines. A fourth one joins in a later chapter.
MEMBERS = ("node1", "node2", "node3")
_GROUPS = {"": MEMBERS[:1], "others": MEMBERS[1:], "every": MEMBERS, "each": MEMBERS}


def type_block(cluster: dict[str, Machine], block: Block) -> None:
    """Run a block on the machines that it specifies, and deliver any files that it sends."""
    names = (_GROUPS | {"everywhere": list(cluster)}).get(block.where, [block.where])
    with ThreadPoolExecutor(1 if block.where == "each" else len(names)) as pool:
        list(pool.map(lambda name: cluster[name].run(block.script), names))
    for name in names:
        deliver(cluster, cluster[name].path("/run"))


def _type_in_checkout(cluster: dict[str, Machine], script: str) -> None:
    """Run ``script`` in this repository."""
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory)
        shutil.copy(Path(__file__).with_name("scp.sh"), folder / "scp")
        (folder / "scp").chmod(0o755)
        environment = {"PARCELS": directory, "PATH": f"{directory}:{os.environ['PATH']}"}
        code, said = run_bounded(["bash", "-euc", script], ROOT, 1800, environment)
        assert code == 0, said[-8000:]
        deliver(cluster, folder)


def send_wheel(members: dict[str, Machine], sources: Path, directory: Path) -> None:
    """Copy a wheel of ``sources`` to each member. This checkout's wheel is compiled if the tests run compiled."""
    if sources == ROOT and is_compiled():
        shutil.copytree(ROOT / "build/wheel", directory, dirs_exist_ok=True)
    else:
        build = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(directory)]
        code, said = run_bounded(build, sources, 300, {"ZETCD_COMPILE": "0"})
        assert code == 0, said
    for machine in members.values():
        machine.copy(directory, HOME)


def send_files(cluster: dict[str, Machine], directory: Path) -> None:
    """Build the wheel as the manual describes, and copy it and deploy/ to the machines.

    If ``ZETCD_COMPILE`` is 0, build an uncompiled wheel in ``directory`` instead, which is much faster.
    """
    if os.environ.get("ZETCD_COMPILE") != "0":
        (build,) = page_chapters("operations.md")["Install"]
        _type_in_checkout(cluster, build.script)
        return
    send_wheel(cluster, ROOT, directory)
    for machine in cluster.values():
        machine.copy(ROOT / "deploy", f"{HOME}/deploy")


def advice(machine: Machine, code: str, command: str) -> list[str]:
    """Wait until the verdict includes the finding and the command, and return the finding's commands.

    Waiting is necessary because the verdict is initially incomplete.
    """
    said = machine.run(f"""
has() {{ grep -q "\\"$1\\"" /tmp/verdict; }}
until zetcdctl status -w json >/tmp/verdict && has {code} && has '{command}'; do sleep 0.2; done
cat /tmp/verdict""")
    finding = next(each for each in json.loads(said)["findings"] if each["code"] == code)
    return [step["command"] for step in finding["steps"] if step["command"]]


def run_script(machine: Machine, name: str, user: str = "root") -> None:
    """Run a shell script from this directory."""
    machine.run(Path(__file__).with_name(name).read_text(), user=user)


def await_forcing_plan(machine: Machine, command: str) -> list[str]:
    """Repeat ``command`` until its plan forces a new cluster, and return the plan's commands."""

    def commands() -> list[str]:
        said = machine.type(command)[1]
        return re.findall(r"(?m)^    (\S.*)$", said) if "force-new-cluster" in said else []

    return wait_until(commands, f"{command} prints a plan", 180)
