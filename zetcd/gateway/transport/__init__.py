"""Decodes data from client connections into calls, and encodes the responses."""
