"""Writes the view's file: its tables, the events of the log, and what is deleted again."""
