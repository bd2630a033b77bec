"""Erases instances and business keys on request, and sets how long everything else is kept."""
