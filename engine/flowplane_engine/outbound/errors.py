"""What goes wrong with a tenant's server."""


class RemoteFailed(Exception):
    """The server cannot be used now. The message is for the tenant, not for a log. It has no secret and no record."""


class TooLarge(Exception):
    """The server has refused a whole batch because of its size."""
