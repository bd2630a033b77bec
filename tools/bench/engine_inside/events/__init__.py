"""Measures outside events and traces: `python -m benchmark.events`."""
