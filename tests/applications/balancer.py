"""Gives each application one address for the whole run, as a load balancer in front of the store does."""

import asyncio
import contextlib

from tests.ports import free_port
from tests.rig.loop_thread import LoopThread
from tests.rig.proxy import copy_bytes, serve_caller


class Balancer:
    """Forwards connections to one member. It hangs up on an application that is cut off."""

    def __init__(self):
        self._thread = LoopThread("balancer")
        self._servers = []
        self._member = None
        self._cut_off = frozenset()
        #: The applications, by the writers of their open connections.
        self._callers = {}

    def address_for(self, application):
        """Listen on a port of the application's own, and return its address."""

        async def serve(reader, writer):
            with contextlib.closing(writer):
                if self._member and application not in self._cut_off:
                    self._callers[writer] = application
                    await serve_caller(self._member, _relay, reader, writer)
                    del self._callers[writer]

        port = free_port()
        self._servers.append(self._thread.call(asyncio.start_server(serve, "127.0.0.1", port)))
        return f"127.0.0.1:{port}"

    def route(self, node, cut_off=()):
        """Send all but the applications ``cut_off`` to ``node``, or nobody anywhere if it is None."""
        member = node and (node.host, node.client_port)

        def switch():
            for writer, application in self._callers.items():
                if member != self._member or application in cut_off:
                    writer.close()
            self._member, self._cut_off = member, frozenset(cut_off)

        self._thread.do(switch)

    def is_cut_off(self, applications):
        return not self._cut_off.isdisjoint(applications)

    def close(self):
        for server in self._servers:
            self._thread.do(server.close)
        self._thread.close()


def _relay(caller, member):
    async def copy(reader, writer):
        # uvloop raises RuntimeError for a write after `route` has closed the connection.
        with contextlib.suppress(OSError, RuntimeError):
            await copy_bytes(reader, writer)

    return [copy(caller[0], member[1]), copy(member[0], caller[1])]
