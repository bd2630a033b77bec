"""What the handler of a route works with."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.contract.requests import Json, Refused, Request

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.app import View


def not_found(detail: str) -> Refused:
    """Return the error for something that the view does not have."""
    return Refused(detail, HTTPStatus.NOT_FOUND, "NOT_FOUND")


@contextmanager
def writing(things: str) -> Iterator[None]:
    """Raise `Refused` if the block cannot write the file of these things."""
    try:
        yield
    except OSError as error:
        detail = f"The {things} cannot be stored: {error.strerror}. Nothing was changed. Check the cluster's disk."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE") from None


@dataclass(frozen=True, slots=True)
class ViewRequest(Request):
    """A request that the view answers. `now` is the time that it shows."""

    view: View
    now: int

    @property
    def database(self) -> sqlite3.Connection:
        """The view's file."""
        return self.view.database


# By method and path, as in "GET instances/{}".
Routes: TypeAlias = dict[str, Callable[[ViewRequest], Json]]
