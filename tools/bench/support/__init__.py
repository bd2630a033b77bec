"""What the benchmarks of the control plane share: processes, clones, statistics and formatting."""
