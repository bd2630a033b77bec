"""The REST API for clusters, operations and the catalogue."""
