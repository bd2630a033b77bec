"""Lets an unused single node doze without its view and log server, and sleep without its process (ADR 61)."""
