"""The commands for a cluster that has lost machines or its quorum: ``recover``, ``readdress`` and ``survivor``."""
