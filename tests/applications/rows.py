"""``rows.py WHO PORT``: inserts rows whenever that PostgreSQL accepts them, and prints a record of each.

It runs on Debian's Python, which has the driver that Patroni uses.
"""

import contextlib
import itertools
import json
import os
import sys
import time

import psycopg2


def insert(cursor, who, tenure):
    cursor.execute("create table if not exists rows (name text)")
    for number in itertools.count():
        name, began = f"{who}-{tenure}-{number}", time.monotonic()
        cursor.execute("insert into rows values (%s)", (name,))
        record = {"kind": "worked", "at": time.monotonic(), "began": began}
        line = json.dumps(record | {"who": who, "tenure": tenure, "name": name})
        os.write(1, f"{line}\n".encode())
        time.sleep(0.2)


def main(who, port):
    for tenure in itertools.count():
        with contextlib.suppress(psycopg2.Error):
            connection = psycopg2.connect(
                host="127.0.0.1", port=port, user="superuser", dbname="postgres"
            )
            with contextlib.closing(connection):
                connection.autocommit = True
                cursor = connection.cursor()
                # A replica keeps its connections when it is promoted.
                while cursor.execute("select pg_is_in_recovery()") or cursor.fetchone()[0]:
                    time.sleep(0.2)
                insert(cursor, who, tenure)
        time.sleep(0.5)


if __name__ == "__main__":
    main(*sys.argv[1:])
