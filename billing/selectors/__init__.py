"""Reads. Callers import the module that they need."""
