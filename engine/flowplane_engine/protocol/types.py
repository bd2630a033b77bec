"""The types that the requests and responses of several features share."""

from datetime import datetime
from functools import cache
from typing import Annotated, Any, ClassVar, Final, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

_NOTHING: Final = msgspec.Meta()


class Descriptions:
    """Only the exported contract reads the members' descriptions, so a process that is short of memory drops them.

    Attributes:
        are_kept: applies to the schemas that are imported from then on.
    """

    are_kept: ClassVar[bool] = True


def about(description: str | None = None, **keywords: Any) -> msgspec.Meta:
    """Describe a member. The engine ignores the keywords, which tell Flowplane's API how to read it.

    Besides those of JSON Schema, of which None removes one, there are:
        blank: an empty text is taken. Otherwise an unset variable in a script would drop a filter.
        exact: spaces around the text are kept.
        nullable: null is taken.
        invalid: the sentence for a text that does not match `pattern`.
        max_bytes: how large the files of a list may be together.
        labels: the display text of each choice.
        since: the first release that has it.
        several_since: the first release that takes more than one value.
        in_query: it is a parameter there, and not in the body.
        internal: clients cannot give it.
    """
    if Descriptions.are_kept:
        return msgspec.Meta(description=description, extra_json_schema=keywords)
    return msgspec.Meta(extra_json_schema=keywords) if keywords else _NOTHING


ANY_OF = about("Repeat it for several.", several_since="1.7.0")
From: TypeAlias = Annotated[datetime, about("This time or later.", since="1.7.0")]
Before: TypeAlias = Annotated[datetime, about("Earlier than this time.", since="1.7.0")]


def list_public_fields(kind: type[msgspec.Struct]) -> list[str]:
    """Return the names of the fields that are not `internal`."""
    return [
        field.name
        for field in msgspec.structs.fields(kind)
        if not any((it.extra_json_schema or {}).get("internal") for it in getattr(field.type, "__metadata__", ()))
    ]


def uses_later_members(value: object) -> bool:
    """Return whether a member with `since` differs from its default, at any depth."""
    return isinstance(value, msgspec.Struct) and (
        any(getattr(value, name) != default for name, default in _find_later_defaults(type(value)).items())
        or any(map(uses_later_members, msgspec.structs.astuple(value)))
    )


@cache
def _find_later_defaults(kind: type) -> dict[str, object]:
    return {
        field.name: field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
        for field in msgspec.structs.fields(kind)
        if any("since" in (it.extra_json_schema or {}) for it in getattr(field.type, "__metadata__", ()))
    }


Key: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1), about(format="key")]
Json: TypeAlias = dict[str, Any]
# An object whose members the contract does not list.
Opaque: TypeAlias = Annotated[Any, about(type="object")]


class Input(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """Query parameters, or a body."""


class PageQuery(Input, kw_only=True):
    """Which part of a list is wanted."""

    limit: Annotated[int, msgspec.Meta(ge=1, le=1000), about("50 by default.")] = 50
    cursor: Annotated[
        str,
        about("`next_cursor` of the previous page.", blank=True),
        about(pattern="^[0-9_-]*$", invalid="Use the next_cursor of the previous page."),
    ] = ""
    order: Literal["asc", "desc"] | None = None


class Page[Item](TypedDict):
    """One page of a list."""

    items: Annotated[list[Item], about("The entries of this page.")]
    next_cursor: Annotated[str | None, about("Send it as `cursor` to get the next page. Null on the last page.")]
    total: Annotated[int, about("How many entries match on all pages. Counting may stop early.")]
    is_total_exact: Annotated[bool, about("False if counting has stopped, so that more than `total` match.")]


class Tagged(TypedDict):
    """A setting. A response with just one also has its tag in the header `ETag`."""

    etag: NotRequired[Annotated[str, about("For `If-Match`, from engine 1.7.0 on. Progress does not change it.")]]


class Attributed(TypedDict):
    """A setting that knows who has created or last changed it."""

    changed_by: NotRequired[
        Annotated[str | None, about("The id of the user or API credential, or a cluster credential's client id.")]
    ]


class Pausable(Tagged, Attributed):
    """A setting that connects the cluster with the outside."""

    is_paused: NotRequired[
        Annotated[bool, about("If true, it exchanges nothing with the outside until it is resumed.")]
    ]


class Gap(TypedDict):
    """A period of which the view lacks data. Counts leave it out, and a time in it may be later than the true one."""

    kind: Annotated[str, about("`history`, or `events` for outside events.")]
    since_at: Annotated[datetime | None, about("Null if nothing earlier is known.")]
    until_at: Annotated[datetime, about("When the period without data ends.")]


class Freshness(TypedDict):
    """How far the view has read the log."""

    state: Annotated[str, about("`current`, `behind`, `rebuilding`, `no_space`, or `partial` if a cell is missing.")]
    as_of: Annotated[
        datetime | None, about("The time up to which the view has read the log. Null if that is not known.")
    ]
    age_ms: Annotated[int | None, about("How long ago `as_of` was. Null if that is not known.")]
    gaps: NotRequired[Annotated[list[Gap], about("The periods of which the view lacks data, if there are any.")]]
    missing_cells: NotRequired[
        Annotated[list[int], about("The cells that have not answered. Lists and counts lack their instances.")]
    ]
