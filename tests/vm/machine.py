"""Runs a virtual machine without a network device under QEMU's software emulation."""

import json
import shlex
import socket
import subprocess
import time

from tests.kubernetes.rig.programs import PROJECT, run
from tests.kubernetes.rig.waiting import until

ADDRESS = "192.0.2.1"
#: A generous limit for one step under emulation.
_SECONDS = 1200
#: While the machine is busy, its clock counts instructions, so that a slow host causes no timeouts inside it.
_QEMU = (
    "setpriv --pdeathsig KILL qemu-system-x86_64 -nodefaults -nic none -display none -m 3G "
    "-accel tcg -icount shift=0 -cpu Westmere -device virtio-rng-pci"
)
#: Without address randomization, QEMU translates a program once instead of at each start.
_KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 mitigations=off norandmaps"


class VirtualMachine:
    """A disposable machine. Its changes to the disks, and the log of its console, are kept in ``directory``."""

    def __init__(self, disks, directory):
        self._outputs = []
        self._command = [*_QEMU.split(), "-kernel", disks.kernel, "-initrd", disks.initrd]
        self._command += ["-append", _KERNEL_OPTIONS, "-serial", f"file:{directory}/console.log"]
        for disk in (disks.system, disks.software):
            changes = directory / f"{disk.stem}.qcow2"
            run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", disk, changes)
            self._command += ["-drive", f"file={changes},if=virtio"]

    def __enter__(self):
        self.boot()
        for file in PROJECT.glob("deploy/compose/*.yaml"):
            self.write(file.relative_to(PROJECT), file.read_text())
        return self

    def __exit__(self, *_):
        self.cut_power()

    def boot(self):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            port = ("-chardev", f"socket,id=agent,fd={theirs.fileno()}", "-serial", "chardev:agent")
            self._qemu = subprocess.Popen(
                [*self._command, *port], stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()]
            )
            ours.settimeout(_SECONDS)
            self._agent = ours.makefile("rw")
        self._receive()

    def reboot(self):
        self.run("systemd-run --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot")
        self._receive()

    def cut_power(self):
        """Lose the machine's memory, including its page cache. Writes that reached the virtual disk may survive."""
        self._qemu.kill()
        self._qemu.wait()
        self._agent.close()

    def attempt(self, script):
        """Run a script as root, and return the completed process."""
        print(time.strftime("%T"), "$", script, flush=True)
        print(json.dumps(script), file=self._agent, flush=True)
        done = subprocess.CompletedProcess(script, *self._receive())
        self._outputs.append(done.stdout + done.stderr)
        print(self._outputs[-1], end="", flush=True)
        return done

    def output(self):
        """Return everything that the scripts have printed."""
        return "".join(self._outputs)

    def run(self, script):
        done = self.attempt(script)
        assert not done.returncode, f"exit code {done.returncode}: {script}\n{done.stderr}"
        return done.stdout.strip()

    def wait_for(self, script):
        """Repeat a script until it succeeds."""
        until(lambda: not self.attempt(script).returncode, script, _SECONDS, interval=5)

    def write(self, path, text):
        self.run(f"printf %s {shlex.quote(text)} | install -D -m 644 /dev/stdin {path}")

    def _receive(self):
        line = self._agent.readline()
        assert line, "QEMU has exited"
        return json.loads(line)
