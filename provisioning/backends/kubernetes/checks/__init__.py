"""Checks a region or an image before a cluster depends on it."""
