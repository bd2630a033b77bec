"""Writes. Callers import the module that they need."""
