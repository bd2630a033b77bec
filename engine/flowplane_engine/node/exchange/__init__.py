"""What this node's partitions exchange with those of other cells: requests, jobs and reports (ADR 44)."""
