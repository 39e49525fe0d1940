"""Runs bystanders: the probes, scrapes, lists and watches that surround a member in production.

The Go program in ``drivers/clients`` receives a `Spec` and its endpoints as arguments, and prints one
`Observation` per line. When its input closes, it waits for its outstanding calls and exits.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from bench.peers.build import BuildUnavailable, build_program
from tests.waiting import PATIENCE_SECONDS, poll


class Spec(msgspec.Struct):
    """The prefixes that a bystander reads, and its credentials. ``authority`` is the path of a CA certificate."""

    listed: str
    watched: list[str]
    authority: str = ""
    user: str = ""
    password: str = ""


class Observation(msgspec.Struct):
    """The result of one call, or one response of a watch. Its times are those of `time.monotonic`."""

    #: An HTTP path, "connect", "list", "watch", "created" for the first response of a watch, or a kind from `clients`.
    kind: str
    began: float
    ended: float
    #: Why the call failed or the watch ended, which a fault may justify.
    error: str = ""
    #: What a client of etcd would not expect in this response.
    surprise: str = ""
    #: The revision of a list. For a watch, it is that of the previous events, or else of the watch's creation.
    revision: int = 0
    #: The number of keys in a list, or of events in a watch response.
    keys: int = 0


def bystanders_missing() -> str:
    """Build the program. Return why this machine cannot do that, or "" if it can."""
    try:
        build_program("clients")
    except BuildUnavailable as error:
        return str(error)
    return ""


class Observer:
    """One running process, which writes its observations to the file ``output``."""

    def __init__(self, command: Sequence[object], output: Path, **variables: str) -> None:
        self._output = output
        with output.open("wb") as file, output.with_suffix(".log").open("wb") as log:
            self._process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=file,
                stderr=log,
                env=os.environ | variables,
                start_new_session=True,
            )

    def end_input(self) -> None:
        """Start no more calls."""
        self._process.stdin.close()

    def wait_calls(self) -> None:
        self._process.wait(PATIENCE_SECONDS)

    def close(self) -> None:
        with self._process:
            self._process.kill()

    def seen(self, *kinds: str) -> list[Observation]:
        """Return the observations of the given kinds, or all of them."""
        code = self._process.poll() or 0
        assert code <= 0, (
            f"{self._output.stem} exited: {self._output.with_suffix('.log').read_text()[-300:]}"
        )
        lines = self._output.read_bytes().split(b"\n")[:-1]
        found = (msgspec.json.decode(line, type=Observation) for line in lines)
        return [each for each in found if not kinds or each.kind in kinds]


class Bystander(Observer):
    def __init__(self, spec: Spec, endpoints: Sequence[str], output: Path) -> None:
        super().__init__([build_program("clients"), msgspec.json.encode(spec), *endpoints], output)
        self._spec = spec

    def wait_ready(self) -> None:
        """Wait until the watches exist and a list has succeeded, so that a broken bystander cannot go unnoticed."""
        is_ready = poll(
            lambda: len(self.seen("created")) >= len(self._spec.watched) and self.lists()
        )
        assert is_ready, f"{self._output.stem} is not served: {self.seen()[-8:]}"

    def lists(self) -> list[Observation]:
        """Return the lists that succeeded."""
        return [each for each in self.seen("list") if not each.error]


class Bystanders:
    """Keeps one bystander at each member, and remembers what all of them have observed."""

    def __init__(self, spec: Spec, directory: Path) -> None:
        self._spec, self._directory = spec, directory
        self._running: dict[str, Bystander] = {}
        self._all: list[tuple[str, Bystander]] = []

    def attend(self, urls: Mapping[str, str]) -> None:
        """Run bystanders at exactly these members, which must be serving. ``urls`` is keyed by member name."""
        self.leave(*self._running.keys() - urls.keys())
        new = sorted(urls.keys() - self._running.keys())
        for name in new:
            output = self._directory / f"bystander-{len(self._all)}-{name}.jsonl"
            self._running[name] = Bystander(self._spec, [urls[name]], output)
            self._all.append((name, self._running[name]))
        for name in new:
            self._running[name].wait_ready()

    def leave(self, *names: str) -> None:
        """Stop the bystanders at these members until the next call of `attend`."""
        for name in self._running.keys() & names:
            self._running.pop(name).close()

    def close(self) -> None:
        self.leave(*self._running)

    def surprises(self, compacted_by: Callable[[float], int] = lambda _: 0) -> Iterator[str]:
        """Yield the surprises. ``compacted_by`` returns the revision that may have been compacted by a given time.

        A member that closes a watch may send an empty response if the watch would otherwise end as compacted.
        """
        for name, bystander in self._all:
            for each in bystander.seen():
                is_excused = each.kind == "watch" and each.revision <= compacted_by(each.ended)
                if each.surprise and not is_excused:
                    yield f"at {name}, {each.surprise}"

    def lists(self) -> list[tuple[str, Observation]]:
        """Return each list that succeeded, with the name of its member."""
        return [(name, each) for name, bystander in self._all for each in bystander.lists()]
