"""What this node's partitions exchange with those of other cells: requests, jobs and reports.

Design: docs/design/cells.md#exchanging-requests
"""
