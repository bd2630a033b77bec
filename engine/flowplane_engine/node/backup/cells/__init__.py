"""Backs up several cells together, and finds the cut at which all of them are restored (ADR 47)."""
