"""Writes. Callers import the module that they need.

Database triggers record running time and storage, the reconciler instances, and the clock process backup storage.
"""
