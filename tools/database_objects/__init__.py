"""Compares a migrated database with the definitions in each app's `models/database/`, and writes what is missing.

No SQL is parsed here. PostgreSQL creates the definitions in a transaction that is undone, and describes both sides.
"""
