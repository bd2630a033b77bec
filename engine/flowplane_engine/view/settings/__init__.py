"""Stores what users have set up, such as webhooks. Unlike the projection, the log cannot rebuild it."""
