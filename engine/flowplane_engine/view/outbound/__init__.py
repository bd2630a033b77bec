"""Reaches the servers that a tenant names, by the same rules for alerts, exports, sources and connectors."""
