"""The links between the nodes of different cells, and what these nodes report to each other.

Design: docs/design/cells.md#exchanging-requests
"""
