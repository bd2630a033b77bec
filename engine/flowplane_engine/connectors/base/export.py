"""What each kind of export has, and must do."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, NamedTuple

import msgspec

from flowplane_engine.contract.types import about
from flowplane_engine.exports import schemas

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Sequence

    from flowplane_engine.connectors.base.destination import Destination
    from flowplane_engine.contract.protocol import ViewSettings
    from flowplane_engine.feeds.journal import Feed
    from flowplane_engine.projection.follower import Follower


class Dependencies(NamedTuple):
    """What a destination may use of the view."""

    database: sqlite3.Connection
    follower: Follower
    settings: ViewSettings


class Export(msgspec.Struct, frozen=True, kw_only=True, tag_field="kind"):
    """What goes where. A kind is a subclass with a tag, whose fields are those of its request.

    Attributes:
        first_release: the first one that has this kind.
        max_count: how many of this kind a cluster may have.
        own_fields: those that the view sets, and a request must not have.
    """

    first_release: ClassVar[str]
    max_count: ClassVar[int] = 1
    own_fields: ClassVar[tuple[str, ...]] = ("id", "created_at")

    id: Annotated[str, about(internal=True)] = msgspec.field(default_factory=lambda: f"ex_{secrets.token_hex(8)}")
    includes_variables: Annotated[bool, about("Needs `variables:read`.")] = False
    created_at: Annotated[int, about(internal=True)]

    def __repr__(self) -> str:
        return f"Export({self.id})"

    @property
    def kind(self) -> str:
        """The name of its kind."""
        return str(self.__struct_config__.tag)

    @property
    def since(self) -> int:
        """The time before which it wants nothing of the history."""
        return 0

    def repeats(self, other: Export) -> bool:
        """Return whether the same request has made the other one."""
        names = {*self.__struct_fields__} - {*self.own_fields}
        return self.kind == other.kind and all(getattr(self, name) == getattr(other, name) for name in names)

    def clean(self, networks: Sequence[str]) -> Export:
        """Return a new export without what people add in typing and pasting. Raises `ValueError`."""
        raise NotImplementedError

    def describe(self) -> schemas.ExportSettings:
        """Return the kind's own fields, as far as they may be shown."""
        raise NotImplementedError

    def reveal(self) -> schemas.ExportSecrets:
        """Return what only the response to its creation shows."""
        return {}

    def connect(self, view: Dependencies) -> tuple[Feed[Any], Destination[Any]]:
        """Import and return the parts that read and send its records."""
        raise NotImplementedError
