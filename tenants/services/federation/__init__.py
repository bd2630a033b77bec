"""Connects an organization to its identity provider and its directory."""
