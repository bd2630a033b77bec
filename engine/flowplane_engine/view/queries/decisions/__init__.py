"""The routes of deployed decisions, and of their results."""
