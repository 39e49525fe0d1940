"""Measures the conditions of a production host: mutual TLS, busy cores, long lists and disks that become slow.

Files
    parts    the measurements of one round
    report   combines the rounds into tables and into sentences for the README

The command line is `bench.experiments.production`.
"""
