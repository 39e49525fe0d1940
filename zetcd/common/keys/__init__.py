"""Secret keys and key files. The client imports this package, so it must not depend on server code.

Limits
    Keys are read from files. Key management services are not supported.
"""
