"""The route of reads, which a gateway serves from its own store.

`read_rounds` makes a read linearizable, `read_queue` decides which read runs next, and `read_server` gives each step a
fresh view of the store. The other modules hold the handlers. Each is a generator that runs in short steps.
"""
