"""What each kind of export has, and must do."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, NamedTuple, Self, TypeAlias

import msgspec

from flowplane_engine.protocol.routes.changes import (
    OutboundSetting,
    merge,
)
from flowplane_engine.protocol.types import Json, about, list_public_fields

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Mapping, Sequence

    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.destinations.base.destination import Destination
    from flowplane_engine.view.feeds.journal import Feed
    from flowplane_engine.view.history.follower import Follower

Origin: TypeAlias = Annotated[str, about("Only for a destination with a URL.")]
Format: TypeAlias = Annotated[str, about("Only for traces, and for events to a webhook.")]
IncludesBusinessKey: TypeAlias = Annotated[
    bool, about("Adds each instance's business key. Needs `variables:read`.", since="1.9.0")
]


class Dependencies(NamedTuple):
    """What a destination may use of the view."""

    database: sqlite3.Connection
    follower: Follower
    settings: ViewSettings
    find_business_key: Callable[[int], str | None]


class Export(OutboundSetting, frozen=True, kw_only=True, tag_field="kind"):
    """What goes where. A kind is a subclass with a tag, whose fields are those of its request.

    Where a kind overrides `describe_destination`, `describe_options` or `reveal`, it returns a `TypedDict`. The
    contract takes the members of responses from these annotations.

    Attributes:
        first_release: the first one that has this kind.
        max_count: how many of this kind a cluster may have.
    """

    first_release: ClassVar[str]
    max_count: ClassVar[int] = 1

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

    @classmethod
    def list_request_fields(cls) -> set[str]:
        """Return the fields that the view does not set itself."""
        # A kind may hide this one from the contract, but clients of the engine send it with all kinds.
        return {"includes_variables", *list_public_fields(cls)}

    def repeats(self, other: Export) -> bool:
        """Return whether the same request has made the other one."""
        names = self.list_request_fields()
        return self.kind == other.kind and all(getattr(self, name) == getattr(other, name) for name in names)

    def clean(self, networks: Sequence[str]) -> Export:
        """Return a new export without what people add in typing and pasting. Raises `ValueError`."""
        raise NotImplementedError

    def change(self, given: Json) -> Self:
        """Return it with these members, not yet cleaned. Raises `ValueError`.

        A kind with credentials overrides this, and calls `require_again` if their address changes.
        """
        return merge(self, given)

    def needs_copy(self, earlier: Self) -> bool:
        """Return whether the history must be sent again after a change."""
        return False

    def rotate_secret(self) -> Self:
        """Return it with a new secret for signatures. Raises `ValueError`."""
        raise ValueError("Only an export of events to a webhook has a signing secret. Change the credentials instead.")

    def describe_destination(self) -> Mapping[str, object]:
        """Return what may be shown of its destination."""
        raise NotImplementedError

    def describe_options(self) -> Mapping[str, object]:
        """Return the kind's other fields."""
        return {}

    def reveal(self) -> Mapping[str, object]:
        """Return what only the responses to its creation and to a rotation show."""
        return {}

    def connect(self, view: Dependencies) -> tuple[Feed[Any], Destination[Any]]:
        """Import and return the parts that read and send its records."""
        raise NotImplementedError
