"""Keeps the models that people are editing. A draft is any bytes, because unfinished work need not be valid."""
