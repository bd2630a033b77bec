"""Errors of embedded mode."""


class SetupError(Exception):
    """An error shown in the terminal. The message says what is wrong, where, and what to do."""
