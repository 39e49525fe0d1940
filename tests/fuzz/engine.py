"""A seeded mutation fuzzer for code that parses client input.

A target is a module in `targets/` that defines two functions:

    samples() -> list[bytes]    returns the valid inputs to mutate
    feed(data: bytes) -> None   runs one input against fresh state; any exception is a failure

`feed` should catch the parser's documented errors and then assert any invariants.
"""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from random import Random

#: Byte sequences that tend to break parsers for numbers, lengths and strings.
_TOKENS = (
    *(b"\0", b"\x7f", b"\x80", b"\xff", b"\xff" * 4, b"\x7f\xff\xff\xff", b"\x80\0\0\0", bytes(8)),
    *(b"\xff" * 9 + b"\x01", b"\xcf" + b"\xff" * 8, b"\xd3\x80" + bytes(7), b"\xdd\xff\xff\xff\xff"),
    *(b"\xed\xa0\x80", b"\\ud800", b"\xc2\xb2", b"\xb2", b"\r\n", b"%ff", b"%0a", b'"', b"\\", b"null"),
    *(b"-1", b"1e999", b"9" * 5000, b"[" * 2000, b"{}", b"[]", b"a" * 600),
)  # fmt: skip


def target_names() -> list[str]:
    return sorted(path.stem for path in (Path(__file__).parent / "targets").glob("[a-z]*.py"))


def mutated(data: bytes, rng: Random, others: list[bytes] | None = None) -> bytes:
    """Return ``data`` with a few random mutations, which may splice in parts of ``others``."""
    changed = bytearray(data)
    for _ in range(rng.choice((1, 1, 1, 2, 3, 8))):
        at = rng.randint(0, len(changed))
        end = at + rng.choice((1, 1, 2, 4, 8, 32))
        token = rng.choice(_TOKENS)
        match rng.randrange(8):
            case 0 | 1:
                changed[at : at + 1] = rng.randbytes(1)
            case 2:
                changed[at : at + 1] = bytes(
                    each ^ 1 << rng.randrange(8) for each in changed[at : at + 1]
                )
            case 3:
                changed[at : at + len(token)] = token
            case 4:
                changed[at:at] = token
            case 5:
                del changed[at:end]
            case 6:
                changed[at:at] = changed[at:end] * rng.choice((1, 2, 100))
            case _:
                other = rng.choice(others or [data])
                changed[at:] = other[rng.randint(0, len(other)) :]
    return bytes(changed)


def run(name: str, seeds: range) -> None:
    """Run a target on its samples, and then on one mutated input per seed."""
    target = import_module(f"tests.fuzz.targets.{name}")
    samples = target.samples()
    for sample in samples:
        target.feed(sample)
    for seed in seeds:
        rng = Random(seed)
        data = mutated(rng.choice(samples), rng, samples)
        try:
            target.feed(data)
        except Exception as error:
            error.add_note(
                f"replay: make suite NAME=fuzz TARGET={name} SEED={seed} COUNT=1\ninput: {data[:2000]!r}"
            )
            raise
