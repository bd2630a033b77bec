"""Reads and writes variables, and decides which scope has each of them."""
