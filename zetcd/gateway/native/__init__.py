"""The gateway's session and frame handling for the native protocol (see `docs/protocol.md`).

Limits
    The gateway never sends REDIRECT frames.
"""
