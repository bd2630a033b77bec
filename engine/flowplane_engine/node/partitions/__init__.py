"""Runs partitions: commands, jobs, snapshots and the monitoring of disk and memory."""
