"""Two programs that contend for a lock, with etcd's Go session or under ``zetcdctl lock``."""

import os
import signal

from bench.peers.build import build_program
from bench.systems.member import MemberProcess
from tests.applications import judge
from tests.applications.application import TTL, Led
from tests.rig.node import signal_all

#: What happens to the holder in the copy: it still holds the lock when the store fails, it has passed the lock on by
#: then, or it holds the lock and cannot reach the recovered cluster.
FATES = ("holds", "passes", "cut-off")
#: A service manager starts a program again when it ends.
_RESTARTED = ("sh", "-c", 'while :; do "$@"; sleep 2; done', "sh")


class Lock(Led):
    def __init__(self, fate, directory, store, *, is_job):
        super().__init__(f"{'job' if is_job else 'session'}-{fate}", directory, store.balancer)
        self._fate, self._store, self._is_job = fate, store, is_job
        self._asked = None

    def start(self, stack):
        program = build_program("application")
        for who in (f"{self.name}-a", f"{self.name}-b"):
            url = f"http://{self.balancer.address_for(who)}"
            command = [program, "hold", url, self.name, who, TTL]
            if self._is_job:
                lock = ["--endpoints", url, "lock", "--ttl", TTL, self.name, "--"]
                command = [
                    *_RESTARTED,
                    *self._store.program("zetcdctl"),
                    *lock,
                    program,
                    "job",
                    who,
                ]
            process = MemberProcess(
                command,
                self.journal.path,
                environment=self._store.environment,
                has_own_session=True,
            )
            stack.callback(_kill_tree, process)

    def works(self, client, since):
        if (latest := self.latest(since)) is None:
            return False
        queue = [each.create_revision for each in client.get_prefix(f"{self.name}/").kvs]
        contenders = 1 if self.balancer.is_cut_off(self.cut_off()) else 2
        return len(queue) == contenders and min(queue) <= latest.tenure

    def hand_over(self):
        if self._fate != "passes" or self.has_new_leader():
            return True
        latest = self.latest()
        if latest.who == self.leader_in_copy.who and latest.tenure != self._asked:
            self._asked = latest.tenure
            os.kill(latest.pid, signal.SIGTERM)
        return False

    def cut_off(self):
        return (self.leader_in_copy.who,) if self._fate == "cut-off" and self.leader_in_copy else ()

    def faults(self, _client, cell):
        worked = self.journal.read("worked")
        yield from judge.overlaps(worked)
        yield from judge.falling_tokens(worked)
        before = next(each for each in reversed(worked) if each.at < cell.failed)
        if self._fate != "passes" and before.tenure != self.leader_in_copy.tenure:
            cell.voids.append(f"{self.name} lost its holder before the outage")


def _kill_tree(process):
    """Kill the shell first, so that it starts nothing new. A job has a process group of its own."""
    members = process.tree()
    os.killpg(process.pid, signal.SIGKILL)
    signal_all(members, signal.SIGKILL)
    process.wait()
