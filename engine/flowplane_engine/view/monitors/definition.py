"""A monitor's definition: which steps belong to it, and where they have their business key."""

from __future__ import annotations

import re
import unicodedata
import zlib
from typing import TYPE_CHECKING, Annotated, Final, Self, TypeAlias

import msgspec

from flowplane_engine.protocol.types import about
from flowplane_engine.support.key_paths import clean_path, split_path

if TYPE_CHECKING:
    from collections.abc import Iterable

MAX_MONITORS: Final = 20
_MAX_ID_LENGTH: Final = 60
_ID: Final = re.compile(rf"[a-z0-9][a-z0-9-]{{0,{_MAX_ID_LENGTH - 1}}}")
_ATTRIBUTE: Final = re.compile("[A-Za-z0-9]+")

_Text: TypeAlias = Annotated[str, msgspec.Meta(max_length=1000)]
_Texts: TypeAlias = Annotated[tuple[_Text, ...], msgspec.Meta(max_length=50)]


class Definition(msgspec.Struct, frozen=True, kw_only=True):
    """What a user says about a monitor."""

    id: Annotated[
        _Text, about("Lower-case letters, digits and hyphens. By default it is made from the name. It cannot change.")
    ] = ""
    name: Annotated[str, msgspec.Meta(max_length=100), about("What the console calls the monitor.")]
    event_types: Annotated[
        _Texts, about("Patterns, in which `*` is any text. Without types and sources, no outside event counts.")
    ] = ()
    event_sources: Annotated[_Texts, about("Patterns for the events' sources.")] = ()
    event_key: Annotated[_Text, about("An attribute, or a path such as `data.order.id`. `subject` by default.")] = (
        "subject"
    )
    processes: Annotated[_Texts, about("The ids of the engine's processes.")] = ()
    variable_key: Annotated[
        _Text, about("Needed with `processes`: a variable, or a path such as `order.id`.", blank=True)
    ] = ""
    end_activities: Annotated[
        _Texts, about("The ids or names of the activities at which a case is complete. Learned by default.")
    ] = ()
    includes_own_events: Annotated[bool, about("Also take what this cluster exports.")] = False

    @property
    def takes_events(self) -> bool:
        """Whether any outside events belong to it."""
        return bool(self.event_types or self.event_sources)

    def clean(self) -> Self:
        """Return it without stray spaces, and with an id. Raises `ValueError` with a sentence."""
        cleaned = msgspec.structs.replace(
            self,
            id=self.id.strip().lower() or _derive_id(self.name),
            name=" ".join(self.name.split()),
            event_types=_clean_list(self.event_types),
            event_sources=_clean_list(self.event_sources),
            event_key=clean_event_key(self.event_key),
            processes=_clean_list(self.processes),
            variable_key=self.variable_key.strip() and clean_path(self.variable_key),
            end_activities=_clean_list(self.end_activities),
        )
        _check(cleaned)
        return cleaned


class Monitor(Definition, frozen=True, kw_only=True):
    """A stored definition."""

    created_at: int
    changed_by: str | None = None

    @property
    def selection(self) -> str:
        """The same for as long as the monitor has the same steps."""
        events = sorted(self.event_types), sorted(self.event_sources), self.event_key, self.includes_own_events
        return msgspec.json.encode([self.id, *events, sorted(self.processes), self.variable_key]).decode()


def _check(definition: Definition) -> None:
    if not definition.name:
        raise ValueError("A monitor needs a name.")
    if not _ID.fullmatch(definition.id):
        raise ValueError(f"Give the monitor an id of up to {_MAX_ID_LENGTH} letters from a to z, digits and hyphens.")
    if not definition.takes_events and not definition.processes:
        raise ValueError("A monitor needs event types, event sources or processes. The type * takes all events.")
    if definition.processes and not definition.variable_key:
        raise ValueError("Name the variable in which the instances have their business key, such as orderId.")


def _derive_id(name: str) -> str:
    letters = "".join(it for it in unicodedata.normalize("NFKD", name.casefold()) if not unicodedata.combining(it))
    readable = "-".join(re.findall("[a-z0-9]+", letters))[:_MAX_ID_LENGTH].rstrip("-")
    # Not random, so that a repeated request creates no second monitor.
    return readable or f"monitor-{zlib.crc32(unicodedata.normalize('NFC', name.strip()).encode()):08x}"


def _clean_list(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(text.strip() for text in texts if text.strip()))


def clean_event_key(text: str) -> str:
    """Return an attribute, or a path within an event's data. Raises `ValueError`."""
    path = clean_path(text.strip() or "subject")
    if _ATTRIBUTE.fullmatch(path):
        # The names of attributes have no capitals.
        return path.lower()
    if split_path(path)[0] != "data":
        raise ValueError(f"{text!r} is not an attribute of an event. For a member of its data, write data.{path}.")
    return path
