"""Format benchmark results and describe the machine."""

from __future__ import annotations

import os
import platform
import statistics
from collections.abc import Sequence
from pathlib import Path

from tools.bench.support.pairs import percentile

MET = "met"


def format_median(values: Sequence[float], unit: str = "", digits: int = 0) -> str:
    """Format the median, range and sample count."""
    median, low, high = (f"{value:.{digits}f}" for value in (statistics.median(values), min(values), max(values)))
    return f"{median}{unit} ({low} to {high}, n={len(values)})"


def format_percentiles(values: Sequence[float], unit: str, digits: int = 1) -> str:
    """Format p50, p99 and the maximum."""
    points = (percentile(values, 0.5), percentile(values, 0.99), max(values))
    p50, p99, maximum = (f"{value:.{digits}f}" for value in points)
    return f"p50 {p50}, p99 {p99}, max {maximum} {unit} (n={len(values)})"


def judge_at_most(value: float, goal: float, unit: str = "") -> str:
    """Format an upper bound, and whether the value meets it."""
    return f"≤ {goal:g}{unit}: {judge(value - goal, unit)}"


def judge_at_least(value: float, goal: float, unit: str = "") -> str:
    """Format a lower bound, and whether the value meets it."""
    return f"≥ {goal:g}{unit}: {judge(goal - value, unit)}"


def judge(excess: float, unit: str = "") -> str:
    """Return the verdict on a goal that a value has passed by this much."""
    return f"missed by {excess:{',.0f' if excess >= 10 else '.2g'}}{unit}" if excess > 0 else MET


def describe_machine() -> str:
    """Describe the machine and its current load."""
    memory_gib = int(Path("/proc/meminfo").read_text(encoding="ascii").split()[1]) / 2**20
    return (
        f"{os.cpu_count()} cores, {memory_gib:.0f} GiB, Linux {platform.release()}, Python "
        f"{platform.python_version()}, initial load {os.getloadavg()[0]:.1f}"
    )
