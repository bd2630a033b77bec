"""Checks that run when a process starts and when the database migrates."""
