"""Brings the settings of a cluster's first cell to the views of its other cells (ADR 46)."""
