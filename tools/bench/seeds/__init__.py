"""Fills a database with the rows that a benchmark measures."""
