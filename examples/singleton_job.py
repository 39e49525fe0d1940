"""A job that runs on only one machine at a time. Start `python singleton_job.py` on each machine.

One instance does the work while the others wait. If it dies, another instance resumes after the last recorded step.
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
        time.sleep(0.2)  # Do the real work here, passing lock.fencing_token to other systems.
        # The process may have lost the lock while it was paused, so check ownership in the same transaction as the
        # write.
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
