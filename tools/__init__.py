"""Generators for files that are checked into git.

``python -m tools`` regenerates all of the files, and tests/tidy checks that they are up to date.

settings      the reference in docs/reference/configuration.md, from the declarations in zetcd/config
synchronous   the synchronous Python client, from the asyncio client
protocol      the tables of docs/reference/protocol.md and the test vectors, from protocol/schema.json
"""
