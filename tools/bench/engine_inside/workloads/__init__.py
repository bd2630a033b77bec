"""Realistic workloads on the engine as it is shipped, beside an earlier release."""
