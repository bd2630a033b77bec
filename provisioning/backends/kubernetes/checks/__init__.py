"""Checks a region, an image or a restart before a cluster depends on it."""
