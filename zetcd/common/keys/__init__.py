"""Secret keys and key files. This package must not depend on server code, because the client imports the package.

Limits
    Keys are read from files. Key management services are not supported.
"""
