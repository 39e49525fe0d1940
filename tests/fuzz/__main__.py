"""Implements `make suite NAME=fuzz`, which runs the targets in tests/fuzz and stops at the first failure."""

from __future__ import annotations

import argparse
import secrets
import time

from tests.fuzz.engine import run, target_names

parser = argparse.ArgumentParser(prog="python -m tests.fuzz", description=__doc__)
parser.add_argument("--target", choices=target_names(), help="default: all")
parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="the first one")
parser.add_argument("--count", type=int, default=100_000, help="inputs for each target")
arguments = parser.parse_args()
for name in [arguments.target] if arguments.target else target_names():
    print(f"{name}: {arguments.count} inputs from seed {arguments.seed} ...", end=" ", flush=True)
    began = time.monotonic()
    run(name, range(arguments.seed, arguments.seed + arguments.count))
    print(f"no finding, {time.monotonic() - began:.0f} s")
