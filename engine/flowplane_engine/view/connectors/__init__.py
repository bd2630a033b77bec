"""Runs the REST connectors and inbound webhooks of deployed models, with the secrets of their cluster."""
