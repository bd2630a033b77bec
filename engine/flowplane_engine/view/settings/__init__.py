"""Stores what users have set up, such as webhooks. The log can rebuild the history, but not these settings."""
