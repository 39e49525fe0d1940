"""A job that runs on one machine at a time: start `python singleton_job.py` on each of them.

One copy works, and the others wait. If it dies, another one continues after the last recorded step.
"""

import contextlib
import os
import sys
import time

from zetcd.client import Client, LeaseSession, Lock, put
from zetcd.errors import ZetcdError

PROGRESS = "/jobs/report/progress"


def work(client, lock):
    found = client.get(PROGRESS).kvs
    step = int(found[0].value) if found else 0
    while lock.is_held:
        step += 1
        time.sleep(0.2)  # A real job works here, and passes lock.fencing_token to other systems.
        # A process that was paused may have lost the lock, so the cluster checks it with the write.
        if not client.txn().when(lock.is_owner()).then(put(PROGRESS, str(step))).commit().succeeded:
            return
        print("finished step", step, flush=True)


def main():
    with Client(os.environ.get("ENDPOINTS", "tcp://127.0.0.1:2382")) as client:
        while True:
            try:
                with (
                    LeaseSession(client, ttl=10) as session,
                    Lock(session, "/jobs/report/lock") as lock,
                ):
                    work(client, lock)
            except ZetcdError as error:
                print("trying again:", error, file=sys.stderr)
                time.sleep(1)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
