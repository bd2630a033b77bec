"""Backs up several cells together, and finds the cut at which all of them are restored.

Design: docs/design/backups.md#backups-of-several-cells
"""
