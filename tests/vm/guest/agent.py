"""Runs the host's scripts inside the virtual machine. Each request and response is a JSON line on a serial port."""

import json
import os
import subprocess
import tty

port = os.open("/dev/ttyS1", os.O_RDWR | os.O_NOCTTY)
tty.setraw(port)
with os.fdopen(port, "rb", closefd=False) as requests, os.fdopen(port, "w") as responses:
    print("null", file=responses, flush=True)
    for line in requests:
        command = ["bash", "-ec", json.loads(line)]
        done = subprocess.run(command, capture_output=True, errors="replace", check=False)
        print(json.dumps([done.returncode, done.stdout, done.stderr]), file=responses, flush=True)
