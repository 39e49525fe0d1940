"""Generators of files that are kept in git. ``python -m tools`` writes them all; tests/tidy checks them.

settings      the reference in docs/configuration.md, from the declarations in zetcd/config
synchronous   the synchronous Python client, from the asyncio client
protocol      the tables of docs/protocol.md and the test vectors, from protocol/schema.json
"""
