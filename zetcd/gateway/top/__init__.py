"""Samples the gateway's traffic, reports it to the supervisor, and serves ``top`` requests."""
