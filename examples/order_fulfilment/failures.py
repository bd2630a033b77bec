"""Command errors. Each has a machine-readable code and a message."""


class Failed(Exception):
    """Base class for the expected errors of a command."""

    code = "failed"


class SettingsInvalid(Failed):
    """The connection settings are missing or invalid."""

    code = "settings_invalid"


class LedgerUnusable(Failed):
    """The ledger cannot be opened or created in the folder."""

    code = "ledger_unusable"


class DeploymentRefused(Failed):
    """The engine rejected a process file. The message comes from the engine."""

    code = "deployment_refused"


class UnknownOrder(Failed):
    """The order is not in the ledger, or its goods were never reserved."""

    code = "unknown_order"


class TookTooLong(Failed):
    """The orders did not reach the expected state in time."""

    code = "timeout"


class EngineTrouble(Failed):
    """A request to the engine or the token endpoint failed."""

    code = "engine_trouble"


class Interrupted(Failed):
    """A signal arrived before the command finished."""

    code = "interrupted"


def root_of(error: BaseException) -> BaseException:
    """Return the first real exception inside nested groups, as task groups raise them."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
