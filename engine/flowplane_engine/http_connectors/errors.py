"""Why a connector cannot do its work."""


class Unusable(Exception):
    """The model, its data or a secret has to change. A retry would not help. The message has no secret."""
