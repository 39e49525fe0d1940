"""Code for backward compatibility with earlier releases.

Each module explains why it is needed and when it can be removed.
"""
