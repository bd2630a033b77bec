"""Sends requests to a region's API server."""
