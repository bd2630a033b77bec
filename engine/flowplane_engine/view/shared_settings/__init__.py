"""Brings the settings of a cluster's first cell to the views of its other cells.

Design: docs/design/cells.md#settings-and-erasure
"""
