"""Command errors. Each has a machine-readable code and a message."""


class ShopError(Exception):
    """Base class for the expected errors of a command."""

    code = "failed"


class SettingsInvalid(ShopError):
    """The connection settings are missing or invalid."""

    code = "settings_invalid"


class LedgerUnusable(ShopError):
    """The ledger cannot be opened or created in the folder."""

    code = "ledger_unusable"


class DeploymentRefused(ShopError):
    """The engine rejected a process file. The message comes from the engine."""

    code = "deployment_refused"


class UnknownOrder(ShopError):
    """The order is not in the ledger, or its goods were never reserved."""

    code = "unknown_order"


class OrdersTimedOut(ShopError):
    """The orders did not reach the expected state in time."""

    code = "timeout"


class EngineCallFailed(ShopError):
    """A request to the engine or the token endpoint failed."""

    code = "engine_trouble"


class Interrupted(ShopError):
    """A signal arrived before the command finished."""

    code = "interrupted"


def root_of(error: BaseException) -> BaseException:
    """Return the first real exception inside nested groups, as task groups raise them."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
