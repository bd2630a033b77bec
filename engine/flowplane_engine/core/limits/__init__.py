"""Keeps a partition within its memory, and stops an instance that takes more than its budget."""
