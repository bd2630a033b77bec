"""Why a node cannot do something. Messages are for the client, and hold no workflow data of others."""

from __future__ import annotations


class Unavailable(Exception):
    """The node accepts no calls, or the outcome of a call is unknown. The client may retry."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class NotLeader(Exception):
    """A call has not reached its partition's leader, so nothing was done."""


class KeyPassedOn(Exception):
    """A start's idempotency key is new here, and belongs to another partition. Nothing was done.

    That is one that was added or, with `is_last`, the home of the start's business id.
    """

    def __init__(self, home: int, *, is_last: bool = False) -> None:
        super().__init__(home)
        self.home = home
        self.is_last = is_last


class Overloaded(Exception):
    """A limit is reached, and nothing was done. The client may try again later."""

    def __init__(self, reason: str = "The node is overloaded. Try again later.") -> None:
        super().__init__(reason)
        self.reason = reason


class ShortOfRoom(Overloaded):
    """The node lacks memory or disk space for a command."""


class CommandFailed(Exception):
    """The engine failed in a way it did not expect. Nothing of the command remains; the node's log has details."""

    def __init__(self) -> None:
        super().__init__("The engine failed unexpectedly. Nothing has changed. The node's log has details.")


class StateUnreadable(CommandFailed, Unavailable):
    """The page file has failed, not the command."""

    def __init__(self) -> None:
        Unavailable.__init__(self, "The node is loading its data again, and nothing was done. Try again soon.")
