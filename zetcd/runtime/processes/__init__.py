"""Starts, configures and monitors a member's processes, and handles their signals.

Actors are forked on request by a dedicated process (`spawner`), so that a multithreaded process never has to fork. Only
Linux is supported.
"""
