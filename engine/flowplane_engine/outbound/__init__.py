"""Requests to the servers that a tenant names, for webhooks and exports."""
