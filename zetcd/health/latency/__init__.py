"""Measures how long a member's calls take and where they wait, from counters that it reads every ten seconds.

`durations` estimates percentiles from a histogram, and `readings` derives the figures that a member reports.
`zetcd.health.verdict.slow_calls` combines the reports of all members, and names the cause.
"""
