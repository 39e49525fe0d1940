"""Puts this process under the limits of a small machine for a while."""

import os
import resource
import threading
from contextlib import ExitStack, contextmanager

LIMITED = ("one core", "no threads", "address space", "data segment")


@contextmanager
def machine(kind):
    """Apply one of the `LIMITED` kinds, or none for any other name."""
    with ExitStack() as undo:
        if kind == "one core":
            undo.callback(os.sched_setaffinity, 0, cores := os.sched_getaffinity(0))
            os.sched_setaffinity(0, {min(cores)})
        elif kind == "no threads":
            # No thread can start, because its stack would exceed the address space.
            undo.callback(threading.stack_size, threading.stack_size(1 << 60))
        elif kind in LIMITED:
            limit = resource.RLIMIT_AS if kind == "address space" else resource.RLIMIT_DATA
            undo.callback(resource.setrlimit, limit, before := resource.getrlimit(limit))
            resource.setrlimit(limit, (1 << 50, before[1]))
        yield
