"""Tells people and programs when a stall has lasted, and when it is over. `alerts` connects the other modules."""
