"""Injects seeded random damage that the cluster must repair without manual intervention.

The damage can affect any file on any number of members.
"""

from __future__ import annotations

import base64
import contextlib
import os
import random
import re
import shutil
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from tests import crashes
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.rig.cluster import Cluster
from tests.rig.damage import flip_bit, overwrite
from tests.rig.events import take_away
from tests.rig.node import Node
from tests.robustness.checkers.hygiene import SECRET
from tests.robustness.faults.fault import STORE_ON_DISK, Fault, Stage, small_segments
from zetcd.client import Client, put
from zetcd.health import Status
from zetcd.messages.kv import TxnRequest
from zetcd.runtime.lmdb.trust import memory_dir_of

#: The number of keys that are written once and never read by the workload. Only the scrubber can detect damage to them.
_COLD_KEYS: Final = 400
_COLD_SIZES: Final = (10, 10, 10, 100, 100, 100, 100, 500, 3_000, 9_000)
#: Maps the glob pattern for each file type to its selection weight. The empty pattern stands for all other files.
_TARGETS: Final = {"db/data.mdb": 9, "wal/*.wal": 4, "member/snap/*.checkpoint": 3, "": 4}
_COPIES: Final = {"db/data.mdb": 2, "wal/*.wal": 4, "member/snap/*.checkpoint": 1}
_POLL_SECONDS: Final = 0.5

#: A function that damages a member's directory and returns a description of the damage to each affected file.
Harm = Callable[[Path, random.Random], dict[Path, str]]


# --- ways to damage a file ---------------------------------------------------------------------------


def _flip(path: Path, used: int, rng: random.Random) -> str:
    offsets = sorted({rng.randrange(used) for _ in range(rng.choice([1, 4, 16]))})
    for offset in offsets:
        flip_bit(path, offset, rng.randrange(8))
    return f"bits flip at {offsets}"


def _block(used: int, rng: random.Random) -> tuple[int, int]:
    size = rng.choice([512, 4096, 4096, 16_384])
    offset = rng.randrange(used) // size * size
    return offset, min(size, used - offset)


def _zero(path: Path, used: int, rng: random.Random) -> str:
    offset, size = _block(used, rng)
    overwrite(path, offset, bytes(size))
    return f"{size} bytes are zeroed at {offset}"


def _misplace(path: Path, used: int, rng: random.Random) -> str:
    """Overwrite a block with another block from the same file, or from a sibling file if there is none."""
    offset, size = _block(used, rng)
    neighbours = [each for each in _files(path.parent) if each != path and each.stat().st_size]
    source = path if used > 2 * size or not neighbours else rng.choice(neighbours)
    content = source.read_bytes().rstrip(b"\0") or b"\0"
    starts = [
        each for each in range(0, len(content), 4096 if size > 512 else 512) if each != offset
    ]
    start = rng.choice(starts or [0])
    overwrite(path, offset, content[start : start + size])
    return f"{size} bytes at {offset} are those of {source.name} at {start}"


def _cut(path: Path, used: int, rng: random.Random) -> str:
    size = rng.choice([0, rng.randrange(used), rng.randrange(used) // 4096 * 4096])
    os.truncate(path, size)
    return f"cut to {size} bytes"


def _remove(path: Path, _used: int, _rng: random.Random) -> str:
    path.unlink()
    return "removed"


def _files(directory: Path) -> list[Path]:
    return sorted(each for each in directory.rglob("*") if each.is_file())


def _store_parent(data_dir: Path) -> Path:
    return memory_dir_of(data_dir / "db") or data_dir


def _is_small(path: Path) -> bool:
    return not any(path.match(pattern) for pattern in _TARGETS if pattern)


def harm_content(path: Path, rng: random.Random) -> str:
    """Damage a file without changing its size."""
    return rng.choice([_flip, _zero, _misplace])(path, path.stat().st_size, rng)


def harm_anything(directory: Path, rng: random.Random) -> dict[Path, str]:
    """Damage one or two random files."""
    return _harm_files(directory, rng, rng.choice([1, 1, 1, 2]), _TARGETS)


def _harm_one_copy(directory: Path, rng: random.Random) -> dict[Path, str]:
    """Damage one file that a running member can repair without help from its peers."""
    return _harm_files(directory, rng, 1, _COPIES)


def _harm_files(
    directory: Path, rng: random.Random, count: int, targets: dict[str, int]
) -> dict[Path, str]:
    done: dict[Path, str] = {}
    while len(done) < count:
        [pattern] = rng.choices(list(targets), list(targets.values()))
        [harm] = rng.choices([_flip, _zero, _misplace, _cut, _remove], [3, 3, 3, 1, 1])
        parent = _store_parent(directory) if pattern.startswith("db/") else directory
        found = sorted(parent.glob(pattern)) if pattern else filter(_is_small, _files(directory))
        # A running member keeps replacing its files. Use a separate generator so that later random choices do not
        # depend on which files exist.
        own = random.Random(rng.random())
        with contextlib.suppress(FileNotFoundError, IndexError):
            path = own.choice([each for each in found if each not in done])
            used = max(1, len(path.read_bytes().rstrip(b"\0")))
            done[path] = harm(path, used, own)
    return done


def harm_index(directory: Path, _rng: random.Random) -> dict[Path, str]:
    """Flip one bit of a key in the index, without changing the order of the keys.

    The key is located by its index entry, which starts with 0xFF.
    """
    path = _store_parent(directory) / "db" / "data.mdb"
    for match in re.finditer(rb"cold/0009(?=\xff\xff)", path.read_bytes()):
        overwrite(path, match.end() - 1, b";")
    return {path: "a bit of a key in the index flips"}


# --- the fault ---------------------------------------------------------------------------------------


class BitRot(Fault):
    """Runs one round of damage and repair per seed, all on the same cluster."""

    row = 15
    slowdown = 20

    def __init__(
        self,
        seeds: Sequence[int],
        key_file: Path | None,
        say: Callable[[str], object],
        *,
        begins_with_index: bool = False,
    ) -> None:
        """Configure the fault.

        If ``key_file`` is given, a key is written to it and the disks are encrypted. ``say`` is called to report on
        each round.
        """
        self.name = "bit rot" + (", encrypted" if key_file else "")
        self._seeds, self._key_file, self._say = seeds, key_file, say
        self._begins_with_index = begins_with_index
        self._cold: dict[bytes, bytes] = {}
        self.extra = f'corrupt-check-time = "1s"\n{small_segments(262_144, 65_536)}'
        if key_file is not None:
            key_file.write_bytes(base64.b64encode(b"k" * 32))
            # Encrypted runs keep the store on disk, so that both store locations get tested.
            self.extra = f'encryption-key-file = "{key_file}"\n{self.extra}{STORE_ON_DISK}'

    def prepare(self, cluster: Cluster) -> None:
        """Wait until checksums and encryption are active, then write values in every storage format."""
        for node in cluster.nodes:
            wait_until(lambda node=node: self._is_converted(node), f"{node.name} is converted")
        rng = random.Random(0)
        for number in range(_COLD_KEYS):
            size = rng.choice(_COLD_SIZES)
            filling = rng.choice([rng.randbytes(size), rng.randbytes(size // 8) * 8])
            self._cold[b"cold/%04d" % number] = SECRET.encode() + filling
        puts = [put(key, value) for key, value in self._cold.items()]
        with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            for start in range(0, len(puts), 5):
                client.call_any(TxnRequest(success=tuple(puts[start : start + 5])))

    def _is_converted(self, node: Node) -> bool:
        facts = node.actor("apply-0").facts
        is_encrypted = self._key_file is None or facts.get("encryption_percent") == "100"
        is_alone = not list(node.data_dir.glob("db.*"))
        return facts.get("checksums") == "true" and is_encrypted and is_alone

    def inject(self, stage: Stage) -> None:
        crashes.expect(crashes.DAMAGED_STORE)
        if self._begins_with_index:
            found = self._round(stage, stage.cluster.leader(), "running", harm_index, 0)
            stage.expect(found == ["store"], f"a flipped bit in the index was found as {found}")
        for seed in self._seeds:
            rng = random.Random(f"member {seed}")
            leader = stage.cluster.leader()
            node = rng.choice([leader, *stage.cluster.nodes])
            state = rng.choice(["running", "running", "running", "stopped", "killed"])
            others = [each for each in stage.cluster.nodes if each is not node]
            others = rng.sample(others, rng.randint(0, len(others)))
            self._round(stage, node, state, harm_anything, seed, others=others)

    def _round(
        self,
        stage: Stage,
        node: Node,
        state: str,
        harm: Harm,
        seed: int,
        *,
        others: Sequence[Node] = (),
    ) -> list[str]:
        """Damage ``node`` and one file on each of ``others``, and return the parts reported as damaged."""
        began, logged = time.monotonic(), {each: len(each.log()) for each in (node, *others)}
        stage.forgetful.update(each.name for each in logged)
        if state != "running":
            take_away(node, state)
        done = {node: self._strike(node, harm, seed, f"seed {seed}: {node.name}, {state}")}
        for each in others:
            done[each] = self._strike(
                each, _harm_one_copy, f"{seed} {each.name}", f"    and {each.name}"
            )
        stage.strikes += 1
        stage.cluster.start_missing()
        _wait_intact(stage, list(done), f"seed {seed}")
        if state == "running" and any(map(_is_small, done[node])):
            # Most of the small files are read only at startup.
            node.kill() if seed % 2 else node.stop()
            node.start()
            _wait_intact(stage, [node], f"the start after seed {seed}")
        for each, paths in done.items():
            if any(path.match("db/data.mdb") for path in paths):
                stage.damaged_stores.append((each.name, began, time.monotonic()))
            self._check_cold_keys(each, seed)
        stage.load.compact()
        # The log cannot be parsed as JSON, because LMDB prints assertion failures as plain text.
        lines = "".join(each.log()[start:] for each, start in logged.items())
        found = re.findall(r'"event": "damage found".*?"part": "(\w+)"', lines)
        self._say(f"    found: {', '.join(found) or 'nothing'}; {time.monotonic() - began:.0f} s")
        return found

    def _strike(self, node: Node, harm: Harm, seed: int | str, label: str) -> list[Path]:
        # Remove the traces of earlier repairs, or the member would give up on the fourth incident.
        for parent in (node.data_dir, Path(node.config.wal_dir)):
            shutil.rmtree(parent / "damaged", ignore_errors=True)
        done = harm(node.data_dir, random.Random(seed))
        what = "; ".join(f"{path.parent.name}/{path.name}: {how}" for path, how in done.items())
        self._say(f"{label}: {what}")
        return list(done)

    def _check_cold_keys(self, node: Node, seed: int) -> None:
        with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
            stored = {kv.key: kv.value for kv in client.get_prefix(b"cold/").kvs}
        assert stored == self._cold, f"{node.name} has other cold keys after seed {seed}"


def _wait_intact(stage: Stage, nodes: list[Node], after: str) -> None:
    """Wait until the members have completed a clean scrub and accept writes, and the cluster is healthy."""
    since, deadline = time.time(), time.monotonic() + 2 * PATIENCE_SECONDS
    for node, writes in [(each, stage.load.writes_at(each.name)) for each in nodes]:
        while lacking := _lacking(stage, node, since, writes):
            assert time.monotonic() < deadline, f"after {after}: {lacking}"
            stage.hold(_POLL_SECONDS)


def _lacking(stage: Stage, node: Node, since: float, writes: int) -> str:
    for each in stage.cluster.nodes:
        each.assert_running()
    if stage.load.writes_at(node.name) <= writes:
        return f"no write at {node.name}"
    own = node.status()
    snapshot = None if own is None else own.states.snapshot
    if snapshot is None or min(snapshot.scrubbed_times.values()) < since:
        return f"{node.name} has not scrubbed everything: {snapshot}"
    if own.states.wal is None or own.states.wal.damage is not None:
        return f"the log of {node.name} is not repaired: {own.states.wal}"
    for each in stage.cluster.nodes:
        status = each.status()
        verdict = None if status is None else status.verdict
        if verdict is None or verdict.status is not Status.HEALTHY:
            return f"the verdict of {each.name} is {verdict}"
    return ""
