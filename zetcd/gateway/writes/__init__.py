"""The route of writes, which are batched into proposals for the log, and the check that writing still works."""
