"""Generates tables, CSV files, plots and an HTML page from a session's JSON results."""

from __future__ import annotations

from bench.report.writing import write_report

__all__ = ["write_report"]
