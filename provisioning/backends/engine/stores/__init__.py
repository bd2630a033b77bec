"""Reads and maintains clusters' objects in a backup store, and gives engines their keys for it."""
