"""Runs partitions: commands, jobs, snapshots and the watch on memory."""
