"""Tells an organization's members and webhooks about its clusters."""
