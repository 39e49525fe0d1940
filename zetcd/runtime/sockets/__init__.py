"""Provides the ZeroMQ poll, receive and send calls that run on every event loop iteration.

When a process has just woken up, its CPU caches are cold, and each pyzmq call takes ten times as long as it does in a
tight loop. The compiled wheel therefore makes the poll, receive and send calls from C (``_libzmq.c``), although pyzmq
still creates, connects and closes the sockets. In that wheel, pipes within a node bypass libzmq entirely. ``zmtp.c``
and ``pipes.c`` implement the wire protocol, and ``_pipes.c`` exposes them as a Python class.
"""
