"""Errors of the command."""


class CommandFailed(Exception):
    """An error shown in the terminal. The message says what is wrong, and what to do."""
