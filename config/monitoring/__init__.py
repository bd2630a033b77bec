"""The endpoints that monitor an installation: health and metrics."""
