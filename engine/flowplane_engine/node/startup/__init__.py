"""Prepares a node's data before the node starts, for example after a restore or for an upgrade."""
