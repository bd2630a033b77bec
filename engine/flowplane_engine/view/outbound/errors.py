"""What goes wrong with a tenant's server."""


class RemoteFailed(Exception):
    """The server cannot be used now. The message is for the tenant, not for a log. It has no secret and no record."""

    def __init__(self, message: str, *, retry_after_seconds: float = 0) -> None:
        super().__init__(message)
        self.retry_after_seconds = retry_after_seconds


class TooLarge(Exception):
    """The server has refused a whole batch because of its size."""
