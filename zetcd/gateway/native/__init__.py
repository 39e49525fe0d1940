"""The native protocol's side of a gateway: sessions and frames (`docs/protocol.md`).

Files
    gateway        frames in, frames out
    lenient        decodes requests that have str for bin
    session        what is known of one client
    replies        answers → frames
    large_frames   builds a very large frame over several turns
    watch_router   frames ↔ the watch actor, also when it restarts
    watch_outline  the first fields of a watch response
    watch_streams  where each client's watches stand

Not implemented
    REDIRECT frames.
"""
