"""The systems that a member can run: this tree, an earlier release, or etcd."""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
import zipfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from bench.peers.build import ROOT, build_program
from tests.compatibility import released
from tests.compatibility.record import RELEASES

_CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "zetcd")
_NATIVE_SETTINGS = ("listen-native-client-urls", "allow-clear-native-clients")


@dataclass(frozen=True)
class System:
    name: str
    #: The variables that make Python import this build of zetcd.
    environment: Mapping[str, str] = field(default_factory=dict)
    #: The command that runs zetcd.
    zetcd: tuple[str, ...] = (sys.executable, "-m", "zetcd")
    #: The path of etcd, if that is the system.
    etcd: str = ""
    #: More flags for etcd, which override those from the configuration.
    flags: tuple[str, ...] = ()

    def command(self, config: Path) -> list[str]:
        """Return the command that runs a member with this configuration file."""
        if not self.etcd:
            return [*self.zetcd, "supervise", str(config)]
        settings = tomllib.loads(config.read_text())
        flags = {
            name: ",".join(value) if isinstance(value, list) else value
            for name, value in (settings | settings.get("client-transport-security", {})).items()
            if name not in _NATIVE_SETTINGS and not isinstance(value, dict)
        }
        flags.setdefault("advertise-client-urls", flags["listen-client-urls"])
        flags.setdefault("initial-advertise-peer-urls", flags["listen-peer-urls"])
        return [self.etcd, *(f"--{name}={value}" for name, value in flags.items()), *self.flags]


#: The build of zetcd that the tests themselves import.
TREE = System("tree")


def etcd(*flags: str) -> System:
    return System("etcd", etcd=str(build_program("etcd")), flags=flags)


def release_missing(name: str) -> str:
    """Return why a release cannot be run from this clone, or "" if it can."""
    is_here = released.is_in_history(RELEASES[name])
    return "" if is_here else f"{RELEASES[name]} is not in this clone's history"


def release(name: str, *, is_compiled: bool = False) -> System:
    """Return an earlier release. Compiling takes minutes, once for each commit and Python version."""
    if not is_compiled:
        return System(name, released.environment_of(name))
    folder = _CACHE / "releases" / f"{RELEASES[name]}-{sysconfig.get_config_var('SOABI')}"
    if not folder.exists():
        print(f"compiling {name} into {folder}, which takes minutes", file=sys.stderr)
        _compile(RELEASES[name], folder)
    return System(name, _imported_from(folder))


def sources() -> System:
    """Return this tree without compiling, whichever build the tests import."""
    return System("tree", _imported_from(ROOT))


def named(names: Sequence[str], *, is_compiled: bool) -> list[System]:
    """Return the systems for "tree", "etcd" and version numbers. One that is named twice gets a second name."""
    makers = {"tree": (lambda: TREE) if is_compiled else sources, "etcd": etcd}
    found = [makers.get(each, partial(release, each, is_compiled=is_compiled))() for each in names]
    return [
        replace(x, name=x.name + "-again" * names[:at].count(x.name)) for at, x in enumerate(found)
    ]


def _imported_from(folder: Path) -> dict[str, str]:
    return {"PYTHONPATH": str(folder), "PYTHONSAFEPATH": "1"}


def _compile(revision: str, folder: Path) -> None:
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as name:
        work = Path(name)
        released.extract(work / "source", revision=revision)
        build = [sys.executable, "-m", "hatchling", "build", "--target=wheel", "-d", work]
        variables = {"PYTHONPATH": "", "PYTHONHASHSEED": "0", "ZETCD_COMPILE": "1"}
        variables["ZETCD_LIBRARIES"] = str(_CACHE / "libraries")
        subprocess.run(build, cwd=work / "source", env=os.environ | variables, check=True)
        with zipfile.ZipFile(next(work.glob("*.whl"))) as wheel:
            wheel.extractall(work / "wheel")
        (work / "wheel").rename(folder)
