"""Sums of counts and durations by version and time. They can be merged, and outlast the instances."""
