"""The gateway's session and frame handling for the native protocol (see `docs/reference/protocol.md`).

Limits
    The gateway never sends REDIRECT frames.
"""
