"""Boots a disposable virtual machine, and runs each line of the standard input on it as root."""

import sys
import tempfile
from pathlib import Path

from tests.vm.disks import build_disks
from tests.vm.machine import VirtualMachine

with tempfile.TemporaryDirectory() as name, VirtualMachine(build_disks(), Path(name)) as machine:
    print("The machine is ready.", flush=True)
    for line in sys.stdin:
        print(f"[exit code {machine.attempt(line.strip()).returncode}]", flush=True)
