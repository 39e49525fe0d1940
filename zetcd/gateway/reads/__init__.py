"""Handlers for the reads that a gateway serves from its store. Each is a generator that runs in short steps.

`zetcd.gateway.read_server` drives the generators. It decides which one runs next and gives each step a fresh view of
the store.
"""
