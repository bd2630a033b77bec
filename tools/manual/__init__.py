"""Generates the manual's reference from the code, and builds its site."""
