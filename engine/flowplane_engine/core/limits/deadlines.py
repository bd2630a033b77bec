"""Lets the node end long work early. The core reads no clock, and its own limits do not know a machine's speed."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable


class Deadlines(NamedTuple):
    """What the node says of the present command's time. By default, there is always time left.

    Attributes:
        is_slice_over: work that the node continues by itself, such as due items, should make way now.
        is_command_overdue: so should the steps that a client expects to be done when it gets its response.
    """

    is_slice_over: Callable[[], bool] = bool
    is_command_overdue: Callable[[], bool] = bool
