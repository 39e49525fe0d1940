"""Lets a member detect and repair damage to its own data.

`scrub` checks a single store for internal consistency, and `divergence` compares the stores of different members. When
damage is found, `policy` decides which files the member discards.
"""
