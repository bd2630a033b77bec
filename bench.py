"""Keeps the released commands `python -m bench.NAME` working. The benchmarks are in tools/bench."""

from tools import bench

__path__ = bench.__path__
