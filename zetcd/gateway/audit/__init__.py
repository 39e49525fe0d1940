"""Records client activity in the audit log."""
