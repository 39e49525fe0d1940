"""Manages the contents of a member's volume, which must be the working directory.

The script has no dependencies beyond those in every zetcd image.

    prepare POD PLAN [RESTORE-COMMAND...]    before the member starts: restore, wait, or leave the volume as it is
    supervise POD PLAN COMMAND...            run a member without a volume, and empty it when most have lost their data

PLAN is a JSON object. `members` maps each pod to its metrics address, `archive` and `foundBeside` are the chart's
`backup.to` and `foundBeside` values, `snapshot` is a file to wait for, and `configMap` is that of founded.py, if any.
"""

import http.client
import http.server
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

from zetcd.common.presence import exists, is_dir
from zetcd.config.membership_id import cluster_id_of, member_id_of

PAUSE_SECONDS = 3
#: Number of checks that must find a majority of members without data. One check is not enough, because this state also
#: occurs briefly during bootstrap.
CHECKS = 10
#: The options that name a restore point exactly.
POINT = re.compile(
    r"--cluster [-0-9a-f]+ --to-entry \d+( --to-revision \d+)?( --bump-revision \d+)?"
)
#: How long a restore from elsewhere waits for a listing of `backup.to`, which it does not need in order to serve.
LISTING_SECONDS = 30
DATA_DIR = "--data-dir=restoring"
RECORD = Path("/etc/zetcd/founded/served")


def say(text):
    print(text, flush=True)


def ask(address, path):
    """Return the status code and body of a pod's HTTP response. The status is 0 if the pod does not respond."""
    connection = http.client.HTTPConnection(address, timeout=5)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read(1 << 20).decode(errors="replace")
    except OSError, http.client.HTTPException:
        return 0, ""
    finally:
        connection.close()


def remove(*names):
    for path in map(Path, filter(None, names)):
        shutil.rmtree(path) if is_dir(path) else path.unlink(missing_ok=True)


class Unreadable(Exception):
    """Raised when an archive cannot be listed."""


class Restored(NamedTuple):
    """The result of restoring an archive."""

    #: The options with which the other members restore the same point.
    point: str
    folder: str
    #: The id of the new cluster.
    cluster_id: str


def take_over(url, cluster_id, folder):
    """Have the archiver make the restored cluster's folder the default, unless that could displace another release.

    A release with another name has another cluster id. This release may be a drill, and the other production.
    """
    if not folder.startswith(cluster_id):
        try:
            folders = list_folders(url, timeout=LISTING_SECONDS)["folders"]
        except (Unreadable, subprocess.TimeoutExpired) as error:
            say(f"The default folder of {url} is left as it is: {error}")
            return
        if any(each["cluster_id"] != cluster_id for each in folders):
            return
    run(["zetcd", "backup", "take-over"])


def list_folders(url, *options, timeout=None):
    command = ["zetcd", "backup", "folders", url, "--json", "--missing-ok", *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=timeout)
    if done.returncode:
        raise Unreadable(done.stderr.strip() or f"exit code {done.returncode}")
    return json.loads(done.stdout)


def run(command, stdout=None):
    """Run a command on the directory that is being restored, and exit if it fails."""
    done = subprocess.run([*command, DATA_DIR], stdout=stdout, check=False)
    if done.returncode:
        sys.exit(done.returncode)
    return done.stdout


def option(command, name):
    return next((e.partition("=")[2] for e in command if e.startswith(f"--{name}=")), "")


def new_cluster_id(command):
    """Return the id of the cluster that a restore command creates."""
    urls = [each.partition("=")[2] for each in option(command, "initial-cluster").split(",")]
    token = option(command, "initial-cluster-token")
    return f"{cluster_id_of(member_id_of([each], token) for each in urls):016x}"


def lasting_name(folder):
    """Return a folder's name in `foundBeside`. Unlike its own name, no later cluster of the release can get it."""
    history = folder["history_id"] or folder["name"].partition("-")[2]
    return f"{folder['cluster_id']}-{history}"


class Volume:
    def __init__(self, pod, plan):
        self.pod, self.plan, self.members = pod, plan, plan["members"]
        self.others = [address for name, address in self.members.items() if name != pod]

    def leave_if_served(self):
        if any(ask(each, "/readyz")[0] == 200 for each in self.others):
            remove("restoring", "point", self.plan["snapshot"])
            say("The cluster serves, and fills this member: nothing is restored.")
            sys.exit(0)

    def wait(self, obstacle):
        """Poll `obstacle` until it no longer returns a reason to wait."""
        while True:
            self.leave_if_served()
            if not (text := obstacle()):
                return
            say(text)
            time.sleep(PAUSE_SECONDS)

    def prepare(self, command):
        if is_dir(Path("data/wal")):
            say("This member has data: nothing is restored.")
            return
        if not command:
            self.wait(self.earlier_clusters)
            say("The archive has no cluster to restore, so the members will bootstrap a new one.")
            return
        if snapshot := self.plan["snapshot"]:
            text = f"Waiting for {snapshot}; `helm get notes` shows how to copy it."
            self.wait(lambda: not exists(Path(snapshot)) and text)
            remove("restoring")
            run(command)
            folder = ""
        else:
            restore = (
                self.restore_first if self.pod == min(self.members) else self.restore_as_the_first
            )
            folder = restore(command).folder
        if self.plan["archive"]:
            take_over(self.plan["archive"], new_cluster_id(command), folder)
        self.leave_if_served()
        # Rename the directory last, so that an interrupted restore is not mistaken for valid data.
        Path("restoring").rename("data")
        remove("point", snapshot)
        subprocess.run(["sync", "-f", "."], check=True)
        say("The data has been restored and the member is starting. No action is required.")

    def earlier_clusters(self):
        """Return the reason why an empty cluster must not be bootstrapped, if there is one."""
        try:
            folders, _ = self.served_folders()
        except Unreadable as error:
            return f"Waiting until the archive can be checked for existing clusters: {error}"
        names = [lasting_name(each) for each in folders]
        if set(names) <= set(self.plan["foundBeside"]):
            return ""
        return (
            f"Waiting: this volume is empty, no member is serving, and {self.plan['archive']} has an earlier cluster. "
            f"If all volumes are lost, set restore.archive, or foundBeside: {json.dumps(names)} to start empty. "
            "Then upgrade the release, and delete its pods."
        )

    def later_data(self, command, restored):
        """Return the reason why a restore may be left over from before the cluster served, if there is one."""
        url, accepted = self.plan["archive"], self.plan["foundBeside"]
        outdated = "Waiting: `restore` may be outdated, because"
        then = "Then upgrade the release, and delete its pods."
        if not url:
            return exists(RECORD) and (
                f"{outdated} this release has served before. To restore that point anyway: kubectl -n "
                f"""{os.environ["POD_NAMESPACE"]} patch configmap {self.plan["configMap"]} -p '{{"data":null}}'"""
            )
        is_same_archive = option(command, "from") == url
        if is_same_archive and not option(command, "cluster"):
            return ""  # The restore has taken the archive's default.
        try:
            folders, default = self.served_folders(restored.cluster_id)
        except Unreadable as error:
            return (
                f"{outdated} {url} cannot be checked for later data: {error}\n"
                f"If that archive is lost, set backup.to to a new place. {then}"
            )
        own = {
            e["name"]: lasting_name(e) for e in folders if e["cluster_id"] == restored.cluster_id
        }
        # Only the default has to be accepted. If there is none, any folder may have the later data.
        later = {default: own[default]} if default in own else own
        is_latest = is_same_archive and list(later) == [restored.folder]
        if is_latest or set(later.values()) <= set(accepted):
            return ""
        latest = (
            f" To restore those, set restore.archive to the value of backup.to, and restore.cluster to {min(later)}."
            if len(later) == 1
            else f" None of its folders is the default: {', '.join(later)}."
        )
        return (
            f"{outdated} this release has archived other data in {url}.{latest} To restore the requested point "
            f"anyway, set foundBeside: {json.dumps(sorted({*accepted, *later.values()}))}. {then}"
        )

    def served_folders(self, cluster_id=""):
        """Return the folders in `backup.to` whose clusters have been in use, and the default of a cluster id.

        If a founder is still waiting for this member, its folder has revision 1, and only one entry per member.
        """
        report = list_folders(self.plan["archive"], "--write-check", f"--cluster={cluster_id}")
        count = len(self.members)
        used = [e for e in report["folders"] if e["last_revision"] != 1 or e["last_entry"] > count]
        return used, report["default"]

    def restore(self, point, command):
        remove("restoring")
        result = json.loads(run([*at(point, command), "--json"], stdout=subprocess.PIPE))
        restored = Restored(" ".join(result["options"]), result["folder"], result["cluster_id"])
        say(f"The archive has been restored into a member of the cluster {restored.cluster_id}.")
        return restored

    def restore_first(self, command):
        """Choose the restore point, and serve it to the other members until they are all running.

        The members cannot determine the latest point independently, because an archive that is in use keeps growing.
        """
        self.leave_if_served()
        file = Path("point")
        # Reuse the restore point from an interrupted attempt, because other members may already have it.
        earlier, _, point = (file.read_text() if exists(file) else "").partition("\n")
        point = point if earlier == json.dumps(command) else ""
        restored = self.restore(point, command)
        if not point:
            self.wait(lambda: self.later_data(command, restored))
        point = point or restored.point
        with file.with_suffix(".new").open("w") as new:
            new.write(f"{json.dumps(command)}\n{point}")
            new.flush()
            os.fsync(new.fileno())
        file.with_suffix(".new").rename(file)
        offer(int(self.members[self.pod].rpartition(":")[2]), point)
        text = "Waiting for the other pods to restore the same point."
        self.wait(lambda: any(ask(each, "/livez")[0] != 200 for each in self.others) and text)
        return restored

    def restore_as_the_first(self, command):
        first, points = min(self.members), []

        def no_point():
            status, text = ask(self.members[first], "/point")
            if status == 200 and POINT.fullmatch(text):
                points.append(text)
            return (
                not points
                and f"Waiting for {first}, which restores first and chooses the restore point."
            )

        self.wait(no_point)
        return self.restore(points[0], command)

    def counted(self, checks):
        """Update the count of checks that found all members running but a majority without data.

        A cluster in that state can never elect a leader again.
        """
        empty = 0
        for address in self.members.values():
            try:
                verdict = json.loads(ask(address, "/health/cluster")[1])
            except ValueError:
                # The member being checked may just be restarting. Keep the count, because resetting it could prevent
                # this member from ever reaching the threshold.
                return checks
            if verdict["leader"]:
                return 0
            # A member that is waiting to receive data does not even have a member list.
            own = [each["state"] for each in verdict["members"] if each["id"] == verdict["seen_by"]]
            empty += own in ([], ["recovering"])
        return checks + 1 if empty > len(self.members) // 2 else 0

    def supervise(self, command):
        while True:
            member = subprocess.Popen(command)
            try:
                checks = 0
                while checks < CHECKS:
                    try:
                        code = member.wait(PAUSE_SECONDS)
                        sys.exit(code if code >= 0 else 128 - code)
                    except subprocess.TimeoutExpired:
                        checks = self.counted(checks)
            finally:
                member.terminate()
                member.wait()
            # Members without data must be reset too, because they know about the previous cluster and would wait for
            # it.
            say(
                "A majority of members have lost their ephemeral storage, so this member is restarting with no data."
            )
            remove("lost")
            Path("data").rename("lost")
            remove("lost")
            if "ZETCD_ROOT_PASSWORD" in os.environ:
                # The users were deleted along with the data. Exit so that the next container's startup probe enables
                # authentication again.
                return


def at(point, command):
    """Return the restore command, modified to restore exactly the given point."""
    if not point:
        return command
    replaced = ("--to-", "--cluster=", "--above-archive")
    if "--bump-revision" in point:
        replaced += ("--bump-revision=",)
    return [each for each in command if not each.startswith(replaced)] + point.split()


def offer(port, point):
    """Serve the restore point at /point until this process exits."""

    class Handler(http.server.BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self):
            self.send_response(200 if self.path == "/point" else 404)
            self.send_header("Content-Length", str(len(point)))
            self.end_headers()
            self.wfile.write(point.encode())

        def log_message(self, *_):
            pass

    both = (
        {"family": socket.AF_INET6, "dualstack_ipv6": True} if socket.has_dualstack_ipv6() else {}
    )
    server = http.server.ThreadingHTTPServer(("", port), Handler, bind_and_activate=False)
    server.socket.close()
    server.socket = socket.create_server(("", port), **both)
    threading.Thread(target=server.serve_forever, daemon=True).start()


if __name__ == "__main__":
    # PID 1 in a container only receives signals for which it has installed a handler.
    signal.signal(
        signal.SIGTERM,
        lambda number, _: sys.exit(0 if sys.argv[1] == "supervise" else 128 + number),
    )
    getattr(Volume(sys.argv[2], json.loads(sys.argv[3])), sys.argv[1])(sys.argv[4:])
