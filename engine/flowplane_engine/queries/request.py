"""What the handler of a route works with."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Generic, Protocol, TypeAlias, TypeVar

from flowplane_engine.contract.requests import Refused, Request

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.contract.protocol import ViewSettings
    from flowplane_engine.projection.follower import Follower
    from flowplane_engine.stalls.finder import StallFinder
    from flowplane_engine.stalls.stall import Stall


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


class ReadSide(Protocol):
    """What every route may use of the view. A feature's routes extend this by their own parts."""

    database: sqlite3.Connection
    settings: ViewSettings
    follower: Follower
    stalls: StallFinder

    def find_stalls(self, now: int | None) -> list[Stall]:
        """Return what is stuck, also outside of instances."""


_View_co = TypeVar("_View_co", bound=ReadSide, covariant=True)


@dataclass(frozen=True, slots=True)
class FeatureRequest(Request, Generic[_View_co]):
    """A request that the view answers. `now` is the time that it shows."""

    view: _View_co
    now: int

    @property
    def database(self) -> sqlite3.Connection:
        """The view's file."""
        return self.view.database


ViewRequest: TypeAlias = FeatureRequest[ReadSide]
