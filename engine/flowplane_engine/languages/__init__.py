"""Reads and evaluates the languages in which models are written. Nothing here knows of instances."""
