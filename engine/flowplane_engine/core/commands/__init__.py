"""The commands that `core.engine` offers, grouped by what they change."""
