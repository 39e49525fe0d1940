"""Runs the services of a Compose file with containerd, on a machine of the Kubernetes rig. No Docker is needed.

`docker-compose config` interprets the file. Each service gets its own network namespace on one bridge, and is reached
by its name. Published ports and restart policies are not imitated.
"""

import json
import os
import re
import shlex
import tarfile
from pathlib import Path

from bench.peers.build import build_program
from tests import crashes
from tests.kubernetes.rig.downloads import FOR_IMAGES, download
from tests.kubernetes.rig.images import Images
from tests.kubernetes.rig.machines import Machine
from tests.kubernetes.rig.programs import PROJECT, run
from tests.kubernetes.rig.waiting import until

_SUBNET = "10.80.0"


class Engine:
    def __init__(self, directory):
        downloads = Path(os.environ.get("ZETCD_RIG") or PROJECT / "build/rig").resolve()
        download(downloads, (*FOR_IMAGES, "compose"))
        self.directory = directory
        self.machine = Machine(downloads, directory / "docker")
        self._compose = downloads / "compose/bin/docker-compose"
        self._images = Images(downloads)
        #: The name of our image, and that of an image with etcd's own programs.
        self.zetcd = self._images.export(self._images.zetcd()[1])
        self.etcd = self._images.etcd(
            {name: build_program(name) for name in ("etcd", "etcdctl", "etcdutl")}
        )

    def start(self):
        (self.directory / "shared").mkdir()
        binds = {
            "/images": (self._images.directory, "ro"),
            "/shared": (self.directory / "shared", "rw"),
        }
        self.machine.boot(binds, is_kept=False)
        self.machine.start_service("containerd", "containerd")
        until(lambda: not self.ctr("version", check=False).returncode, "containerd")
        for image in (self.zetcd, self.etcd):
            self.ctr("images", "import", self._images.archive(image))
        self.shell(
            f"ip link set lo up; ip link add br0 up type bridge; ip address add {_SUBNET}.1/24 dev br0"
        )

    def ctr(self, *arguments, **options):
        return self.machine.run("ctr", *arguments, **options)

    def shell(self, script):
        return self.machine.run("sh", "-ec", script).stdout

    def entrypoint_of(self, image):
        with tarfile.open(self._images.directory / Path(self._images.archive(image)).name) as file:
            (manifest,) = json.load(file.extractfile("manifest.json"))
            config = json.load(file.extractfile(manifest["Config"]))["config"]
        return config.get("Entrypoint") or []

    def services_of(self, file):
        """Return the services of a Compose file, with empty volumes."""
        variables = os.environ | {"ZETCD_IMAGE": self.zetcd}
        shown = run(self._compose, "--file", file, "config", "--format", "json", env=variables)
        found = json.loads(shown.stdout)["services"]
        services = {
            name: Service(self, name, definition, f"{_SUBNET}.{number}")
            for number, (name, definition) in enumerate(found.items(), 2)
        }
        hosts = [f"{each.address} {name}" for name, each in services.items()]
        self.machine.write("/run/hosts", "\n".join(["127.0.0.1 localhost", *hosts, ""]))
        self.shell("rm -rf /var/lib/volumes; mkdir /var/lib/volumes")
        return services


class Service:
    def __init__(self, engine, name, definition, address):
        self.name, self.definition, self.address = name, definition, address
        self._engine = engine
        self._log = engine.directory / "shared" / f"{name}.log"
        inside = f"ip -n {name}"
        engine.shell(
            f"""ip netns add {name}
            ip link add to-{name} master br0 up type veth peer name eth0 netns {name}
            {inside} address add {address}/24 dev eth0; {inside} link set eth0 up; {inside} link set lo up"""
        )

    def remove(self):
        self._delete()
        self._engine.shell(f"ip link delete to-{self.name}; ip netns delete {self.name}")

    def up(self):
        """Start a new container, as `docker compose up --force-recreate` does."""
        self._delete()
        self._log.write_text("")
        crashes.follow(self.log)
        command = self._command(self.name, self.definition.get("command") or [])
        self._engine.ctr("run", "--detach", f"--log-uri=file:///shared/{self._log.name}", *command)
        return self

    def run(self, program, *arguments, check=True):
        """Run a command in a container of its own, as `docker compose run --rm --entrypoint PROGRAM` does."""
        return self._engine.ctr(
            "run", "--rm", *self._command("once", arguments, [program]), check=check
        )

    def execute(self, *command, check=True):
        name = f"--exec-id={os.urandom(8).hex()}"
        return self._engine.ctr("task", "exec", name, self.name, *command, check=check)

    def get(self, key, *flags):
        return self.execute("etcdctl", "get", key, "--print-value-only", *flags).stdout.strip()

    def log(self):
        return self._log.read_text()

    def wait_for(self, text):
        until(lambda: text in self.log(), f"{text!r} in the log of {self.name}")

    def wait_until_healthy(self):
        kind, *test = self.definition["healthcheck"]["test"]
        command = test if kind == "CMD" else ["sh", "-c", *test]

        def is_healthy():
            assert self._is_running(), self.log()
            return not self.execute(*command, check=False).returncode

        until(is_healthy, f"{self.name} to be healthy")
        return self

    def stop(self, signal="TERM"):
        """Send a signal to the container's first process, and return the exit code."""
        self._engine.ctr("task", "kill", f"--signal=SIG{signal}", self.name)
        return self.exit_code()

    def exit_code(self):
        until(lambda: not self._is_running(), f"{self.name} to exit", interval=0.2)
        said = self._engine.ctr("task", "delete", self.name).stderr
        return int(found[1]) if (found := re.search(r"exit code (\d+)", said)) else 0

    def refusal(self):
        """Start a container that must fail, and return the error that it logs."""
        assert self.up().exit_code() == 1, self.log()
        return json.loads(self.log().splitlines()[-1])["error"]

    def import_volume(self):
        """Run the import command that the refused container prints."""
        command = self.refusal().partition("run: ")[2].partition("   ")[0]
        return self.run(*shlex.split(command))

    def _is_running(self):
        tasks = map(str.split, self._engine.ctr("task", "list").stdout.splitlines())
        return any(each[0] == self.name and each[-1] == "RUNNING" for each in tasks)

    def _delete(self):
        crashes.unfollow(self.log)
        self._engine.ctr("task", "delete", "--force", self.name, check=False)
        self._engine.ctr("container", "delete", self.name, check=False)

    def _command(self, name, command, entrypoint=()):
        given, image = self.definition, self.definition["image"]
        options = [f"--with-ns=network:/run/netns/{self.name}"]
        options += ["--mount=type=bind,src=/run/hosts,dst=/etc/hosts,options=bind:ro"]
        options += [f"--mount={self._volume(each)}" for each in given.get("volumes", ())]
        options += [f"--env={key}={value}" for key, value in given.get("environment", {}).items()]
        if size := given.get("shm_size"):
            options += [f"--mount=type=tmpfs,src=shm,dst=/dev/shm,options=size={size}:mode=1777"]
        options += ["--read-only"] * given.get("read_only", False)
        # This version of ctr cannot choose the user.
        user = ["setpriv", f"--reuid={given['user']}", "--clear-groups"] if "user" in given else []
        entrypoint = entrypoint or given.get("entrypoint") or self._engine.entrypoint_of(image)
        return [*options, image, name, *user, *entrypoint, *command]

    def _volume(self, volume):
        """Return a mount. As with Docker, a new volume is a copy of the image's directory, if there is one."""
        path, target = f"/var/lib/volumes/{volume['source']}", volume["target"]
        self._engine.shell(
            f"""[ ! -e {path} ] || exit 0; mkdir {path}
            ctr run --rm --mount=type=bind,src={path},dst=/new,options=rbind:rw {self.definition["image"]} \
              copy sh -c '[ ! -d {target} ] || cp -a {target}/. /new'"""
        )
        return f"type=bind,src={path},dst={target},options=rbind:rw"
