"""Batch operations, called repairs here. Each changes one or many instances, and checks the result in the history."""
