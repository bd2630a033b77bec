"""Finds what is stuck: incidents, and the silent stalls that the engine has no event for."""
