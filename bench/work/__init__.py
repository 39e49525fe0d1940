"""Counts the work that one put or get causes in each actor: Python calls, system calls and wake-ups.

Unlike times, these counts hardly depend on the machine's other load, as long as the requests do not overlap. Run it on
the sources to see every call, and with ``--build`` on a compiled wheel to see what is still interpreted.
"""
