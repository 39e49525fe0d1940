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

from zetcd.common.presence import exists, is_dir

PAUSE_SECONDS = 3
#: Number of checks that must find a majority of members without data. One check is not enough, because this state also
#: occurs briefly during bootstrap.
CHECKS = 10
POINT = re.compile(
    r"--cluster [-0-9a-f]+ --to-entry \d+( --to-revision \d+)?( --bump-revision \d+)?"
)
NEW_CLUSTER = re.compile(r"of the new cluster ([0-9a-f]+)")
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


def lasting_name(archive):
    """Return a stable, unique name for an archived cluster.

    All clusters in a release have the same cluster id, and the names in the archive listing can change.
    """
    history = archive["history_id"] or archive["name"].partition("-")[2]
    return f"{archive['cluster_id']}-{history:0>16}"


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
            restore(command)
        elif self.pod == min(self.members):
            self.restore_first(command)
        else:
            self.restore_as_the_first(command)
        self.leave_if_served()
        # Rename the directory last, so that an interrupted restore is not mistaken for valid data.
        Path("restoring").rename("data")
        remove("point", snapshot)
        subprocess.run(["sync", "-f", "."], check=True)
        say("The data has been restored and the member is starting. No action is required.")

    def earlier_clusters(self):
        """Return the reason why an empty cluster must not be bootstrapped, if there is one."""
        url, (archives, error) = self.plan["archive"], self.served_clusters()
        if error:
            return f"Waiting until the archive can be checked for existing clusters: {error}"
        names = [lasting_name(each) for each in archives]
        if set(names) <= set(self.plan["foundBeside"]):
            return ""
        return (
            f"Waiting: this volume is empty, no member is serving, and {url} has an earlier cluster. "
            f"If all volumes are lost, set restore.archive, or foundBeside: {json.dumps(names)} to start empty. "
            "Then upgrade the release, and delete its pods."
        )

    def later_data(self, command, cluster_id):
        """Return the reason why a restore may be left over from before the cluster served, if there is one."""
        url, accepted = self.plan["archive"], self.plan["foundBeside"]
        outdated = "Waiting: `restore` may be outdated, because"
        if not url:
            return exists(RECORD) and (
                f"{outdated} this release has served before. To restore that point anyway: kubectl -n "
                f"""{os.environ["POD_NAMESPACE"]} patch configmap {self.plan["configMap"]} -p '{{"data":null}}'"""
            )
        # An archive that cannot be read must not block a restore from another one.
        own = [e for e in self.served_clusters()[0] if int(e["cluster_id"], 16) == cluster_id]
        if not own or (newest := lasting_name(own[-1])) in accepted:
            return ""
        options = dict(each.partition("=")[::2] for each in command)
        wanted = options.get("--cluster", "").lower().lstrip("0")
        names = ("", own[-1]["cluster_id"], own[-1]["name"], newest)
        if options["--from"] == url and wanted in [each.lstrip("0") for each in names]:
            return ""
        return (
            f"{outdated} this release has archived other data in {url}. To restore those, set restore.archive to "
            f"the value of backup.to, and restore.cluster to {own[-1]['name']}. To restore the requested point "
            f"anyway, set foundBeside: {json.dumps([*accepted, newest])}. "
            "Then upgrade the release, and delete its pods."
        )

    def served_clusters(self):
        """Return the clusters in `backup.to` that have been in use, each from old to new, and any error."""
        url = self.plan["archive"]
        try:
            if url.startswith("/") and not exists(Path(url)):
                return [], ""
        except OSError as error:
            return [], str(error)
        listed = subprocess.run(
            ["zetcd", "backup", "list", url, "--json"],
            env=os.environ | {"ZETCD_BACKUP_WRITE_CHECK": "1"},
            capture_output=True,
            text=True,
            check=False,
        )
        if listed.returncode:
            return [], listed.stderr.strip() or f"exit code {listed.returncode}"
        return list(filter(self.has_served, json.loads(listed.stdout))), ""

    def has_served(self, archive):
        """Return whether an archive belongs to a cluster that has been in use.

        If a founder is still waiting for this member, its archive contains only one entry per member.
        """
        if not archive["restorable"]:
            return bool(archive["bases"] or archive["pieces"])
        end = archive["restorable"][-1]
        revision = max(end["first_revision"], end["last_revision"])
        return revision > 1 or end["last_entry"] > len(self.members)

    def restore_first(self, command):
        """Choose the restore point, and serve it to the other members until they are all running.

        The members cannot determine the latest point independently, because an archive that is in use keeps growing.
        """
        self.leave_if_served()
        file = Path("point")
        # Reuse the restore point from an interrupted attempt, because other members may already have it.
        earlier, _, point = (file.read_text() if exists(file) else "").partition("\n")
        point = point if earlier == json.dumps(command) else ""
        reached, cluster_id = restore(at(point, command))
        if not point:
            self.wait(lambda: self.later_data(command, cluster_id))
        point = point or reached
        with file.with_suffix(".new").open("w") as new:
            new.write(f"{json.dumps(command)}\n{point}")
            new.flush()
            os.fsync(new.fileno())
        file.with_suffix(".new").rename(file)
        offer(int(self.members[self.pod].rpartition(":")[2]), point)
        text = "Waiting for the other pods to restore the same point."
        self.wait(lambda: any(ask(each, "/livez")[0] != 200 for each in self.others) and text)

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
        restore(at(points[0], command))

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


def restore(command):
    """Restore into the `restoring` directory, and return the options that identify the point, and the cluster id."""
    remove("restoring")
    point, cluster_id = "", 0
    with subprocess.Popen(
        [*command, "--data-dir=restoring"],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        for line in process.stdout:
            say(line.rstrip())
            point = found[0] if (found := POINT.search(line)) else point
            cluster_id = int(found[1], 16) if (found := NEW_CLUSTER.search(line)) else cluster_id
    if process.returncode:
        sys.exit(process.returncode)
    return point, cluster_id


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
