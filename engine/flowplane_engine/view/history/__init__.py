"""Follows the logs into the view's SQLite file."""
