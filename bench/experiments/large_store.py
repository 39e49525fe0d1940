"""`python -m bench large_store`: the earlier name of large_requests."""

from bench.experiments.large_requests import main

__all__ = ["main"]
