"""Measures the view: `python -m benchmark.view`."""
