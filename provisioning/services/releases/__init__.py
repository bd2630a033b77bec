"""Adds engine releases to the catalogue, and offers them in the regions."""
