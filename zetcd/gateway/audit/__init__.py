"""Records what clients do.

Files
    audit          decides which calls get a line in the audit log
    backlog        holds them until they are written
    lines          the text of those lines
    slow_requests  finds the requests that took too long
"""
