"""Operaton 1.0.3, the comparison engine for the three-task order. Maven downloads it on the first run."""

from benchmark.operaton.load import run_orders
from benchmark.operaton.server import RunningOperaton

__all__ = ["RunningOperaton", "run_orders"]
