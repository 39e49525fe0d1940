"""The native protocol's side of a gateway: sessions and frames (`docs/protocol.md`).

Files
    gateway        frames in, frames out
    lenient        decodes requests that have str for bin
    session        what is known of one client
    replies        answers → frames
    watch_frames   the frames of watch streams

Limits
    The gateway never sends REDIRECT frames.
"""
