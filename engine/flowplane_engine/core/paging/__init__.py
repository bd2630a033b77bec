"""Moves the rows that are not in use to disk, and loads them again when a command needs them."""
