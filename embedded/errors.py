"""Errors of embedded mode."""


class SetupError(Exception):
    """An error shown in the terminal. The message says what is wrong, where, and what to do."""


class ProgramFailed(SetupError):
    """A program exited with an error. `output` is the end of what it printed."""

    def __init__(self, message: str, *, output: str) -> None:
        super().__init__(message)
        self.output = output
