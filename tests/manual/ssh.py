#!/usr/bin/env -S python3.15 -IS
"""A stand-in for ssh between simulated machines, which share /opt/zetcd.

Without arguments, it serves this machine's socket. Otherwise, its last two arguments are a machine and a command.
"""

import socket
import subprocess
import sys
from socketserver import BaseRequestHandler, ThreadingUnixStreamServer


class Handler(BaseRequestHandler):
    def handle(self):
        command, (stdin, stdout, stderr), _, _ = socket.recv_fds(self.request, 65536, 3)
        code = subprocess.call(["sh", "-c", command], stdin=stdin, stdout=stdout, stderr=stderr)
        for each in (stdin, stdout, stderr):
            socket.close(each)
        self.request.send(bytes([code % 256]))


def main():
    if len(sys.argv) == 1:
        ThreadingUnixStreamServer(f"/opt/zetcd/{socket.gethostname()}.ssh", Handler).serve_forever()
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(f"/opt/zetcd/{sys.argv[-2]}.ssh")
        socket.send_fds(connection, [sys.argv[-1].encode()], [0, 1, 2])
        return connection.recv(1)[0]


if __name__ == "__main__":
    sys.exit(main())
