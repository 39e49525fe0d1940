"""Decides whether a request may go on: whether this member can serve it, whether it is valid, and whether it fits."""
