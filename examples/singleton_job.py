"""A job that runs on only one machine at a time. Start `python singleton_job.py` on each machine.

One instance does the work while the others wait. If it dies, another instance resumes after the last recorded step.
In production, set CREDENTIALS to the directory from `zetcd grant report --prefix /jobs/report/`.
"""

import contextlib
import os
import sys

from zetcd.client import Client, put
from zetcd.errors import ZetcdError

PROGRESS = "/jobs/report/progress"


def connect():
    if "CREDENTIALS" in os.environ:
        return Client.from_directory(os.environ["CREDENTIALS"])
    return Client(os.environ.get("ENDPOINTS", "tcp://127.0.0.1:2382"))


def take_step(client, leadership):
    step = int(client.get_value(PROGRESS, 0)) + 1
    # Do the real work here, passing leadership.fencing_token to other systems. The process may have lost its lease
    # while it was paused, so the write checks the leadership in the same transaction.
    if client.txn().when(leadership.is_owner()).then(put(PROGRESS, str(step))).commit().succeeded:
        print("finished step", step, flush=True)


def main():
    with connect() as client:

        def work(leadership):
            while not leadership.canceled.wait(0.2):
                try:
                    take_step(client, leadership)
                except ZetcdError as error:
                    print("trying again:", error, file=sys.stderr)

        client.lead("/jobs/report/lock", work, ttl=10)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
