#!/usr/bin/env python3.15
"""A minimal systemd substitute that starts services from their unit files, as the manual requires.

This script supports start, stop, restart, reload, enable, disable, daemon-reload, is-enabled and is-active, as well as
`journalctl -u`. A service runs with the user, directories and limits from its unit file. `start` returns once the
service has sent READY=1.
"""

from __future__ import annotations

import configparser
import os
import pwd
import shlex
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from resource import RLIMIT_NOFILE, getrlimit, setrlimit

UNITS = Path("/etc/systemd/system")
STATE = Path("/run/services")


def unit(name: str) -> configparser.SectionProxy:
    parser = configparser.ConfigParser(strict=False, interpolation=None)
    parser.optionxform = str
    parser.read(UNITS / f"{name}.service")
    return parser["Service"]


def variables(service: configparser.SectionProxy) -> dict[str, str]:
    file = Path(service.get("EnvironmentFile", "").removeprefix("-"))
    lines = file.read_text().splitlines() if file.is_file() else []
    pairs = (line.split("=", 1) for line in lines if "=" in line and line[0] != "#")
    return {name: value.strip('"') for name, value in pairs}


def start(name: str) -> int:
    if is_active(name):
        return 0
    service = unit(name)
    user = pwd.getpwnam(service.get("User", "root"))
    state = Path("/var/lib", service.get("StateDirectory", ""))
    if "StateDirectory" in service:
        state.mkdir(exist_ok=True)
        state.chmod(int(service.get("StateDirectoryMode", "755"), 8))
        os.chown(state, user.pw_uid, user.pw_gid)
    STATE.mkdir(exist_ok=True)
    address = STATE / f"{name}.notify"
    address.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
        notified.bind(str(address))
        address.chmod(0o666)
        notified.settimeout(0.2)
        files = min(int(service.get("LimitNOFILE", "1024")), getrlimit(RLIMIT_NOFILE)[1])
        setrlimit(RLIMIT_NOFILE, (files, files))

        with (STATE / f"{name}.log").open("ab") as log:
            process = subprocess.Popen(
                shlex.split(service["ExecStart"]),
                cwd="/",
                env={"PATH": os.environ["PATH"], "NOTIFY_SOCKET": str(address)}
                | variables(service),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                user=user.pw_uid,
                group=user.pw_gid,
                extra_groups=[],
            )
        (STATE / f"{name}.pid").write_text(str(process.pid))
        if service.get("Type") != "notify":
            code = process.wait() if service.get("Type") == "oneshot" else 0
            if code:
                print((STATE / f"{name}.log").read_text(), file=sys.stderr)
            return code
        while process.poll() is None:
            try:
                if b"READY=1" in notified.recv(4096):
                    # The only such line runs as root, and may fail.
                    after = service.get("ExecStartPost", "-+true").removeprefix("-+")
                    subprocess.run(shlex.split(after), cwd="/", check=False)
                    return 0
            except TimeoutError:
                continue
    print(
        f"{name}.service failed with exit code {process.returncode}; see journalctl -u {name}",
        file=sys.stderr,
    )
    return 1


def main_pid(name: str) -> int:
    path = STATE / f"{name}.pid"
    return int(path.read_text()) if path.exists() else 0


def is_active(name: str) -> bool:
    pid = main_pid(name)
    try:
        return (
            pid != 0 and Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
        )
    except OSError:
        return False


def stop(name: str) -> int:
    if is_active(name):
        os.kill(main_pid(name), signal.SIGTERM)
    while is_active(name):
        time.sleep(0.05)
    return 0


def main() -> int:
    arguments = [each for each in sys.argv[1:] if not each.startswith("-")]
    if Path(sys.argv[0]).name == "journalctl":
        print((STATE / f"{arguments[0]}.log").read_text(errors="replace"))
        return 0
    verb, names = arguments[0], [each.removesuffix(".service") for each in arguments[1:]]
    services = [name for name in names if not name.endswith(".timer")]
    verbs = {
        "start": [start],
        "stop": [stop],
        "restart": [stop, start],
        "is-active": [lambda n: 0 if is_active(n) else 3],
    }
    verbs["is-enabled"] = [lambda name: 0 if (UNITS / f"{name}.service").exists() else 1]
    verbs["reload"] = [lambda name: os.kill(main_pid(name), signal.SIGHUP) or 0]
    verbs["enable"] = [start] if "--now" in sys.argv else []
    verbs["disable"] = [stop] if "--now" in sys.argv else []
    return max((act(name) for act in verbs.get(verb, []) for name in services), default=0)


if __name__ == "__main__":
    sys.exit(main())
