"""Backends that run engine clusters. Each implements `base.ClusterBackend`."""
