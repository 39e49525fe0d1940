"""A counter in files, which loses an increment whenever two holders of the lock overlap."""

import os
from pathlib import Path

#: No lease expires during a test, so a lock that is left behind stops all requests.
TTL = 3600


def read():
    return int(Path(os.environ["COUNTER"], "count").read_text())


def write(count):
    """Store the count, and append a byte to a ledger, which cannot lose an increment."""
    folder = Path(os.environ["COUNTER"])
    (folder / "count").write_text(str(count))
    with (folder / "ledger").open("ab") as ledger:
        ledger.write(b".")
