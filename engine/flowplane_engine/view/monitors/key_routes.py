"""Chooses the business key of a process, and previews such a choice, also for a monitor."""

from collections.abc import Iterator
from http import HTTPStatus
from itertools import islice
from typing import Annotated, Final, Protocol, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.key_variables import KeyVariable
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.support.key_paths import clean_path
from flowplane_engine.view.events.store import EventStore
from flowplane_engine.view.monitors.definition import clean_event_key
from flowplane_engine.view.monitors.event_steps import compile_patterns, locate_key
from flowplane_engine.view.queries.business_keys import read_key
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_engine.view.queries.variable_names import (
    FIRST_BUSINESS_KEYS,
    add_start_times,
    find_latest,
    sort_by_start,
)
from flowplane_engine.view.settings.store import Entries

# A search has a query for each, and SQLite joins at most 500.
MAX_CHOICES: Final = 400
_SAMPLES: Final = 5
_LATEST_EVENTS: Final = "SELECT number, source, type FROM events ORDER BY number DESC LIMIT 20000"
_Texts: TypeAlias = Annotated[list[str], msgspec.Meta(max_length=50)]


class _View(ReadSide, Protocol):
    events: EventStore
    key_variables: Entries[KeyVariable]


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](FIRST_BUSINESS_KEYS, spread=Spread.FIRST_CELL)


class BusinessKeyChoice(Input, kw_only=True):
    """Where a process's instances have their business key."""

    variable: Annotated[
        str,
        msgspec.Meta(max_length=200),
        about("A variable, or a path such as `order.id`. With an empty text, the business id is the key.", blank=True),
    ]


class BusinessKey(TypedDict):
    """The variable with a process's business key, or an empty text."""

    variable: Annotated[str, about("The variable or path that holds the business key. Empty if none is chosen.")]


class KeySampleQuery(Input, kw_only=True):
    """Where to look for business keys, as in a monitor's definition."""

    processes: Annotated[_Texts, about("Process ids.")] = []
    variable_key: Annotated[str, about("A variable, or a path such as `order.id`.")] = ""
    event_types: Annotated[_Texts, about("Patterns, in which `*` is any text.")] = []
    event_sources: Annotated[_Texts, about("Patterns for the events' sources.")] = []
    event_key: Annotated[str, about("An attribute, or a path such as `data.order.id`. `subject` by default.")] = ""


class KeySample(TypedDict):
    """The key of an instance or an event."""

    origin: Annotated[str, about("The process id, or the event's type.")]
    instance_key: Annotated[str | None, about("The sampled instance. Null for an event.")]
    business_key: Annotated[str | None, about("The key that it would get. Null if it would have none.")]


class KeySamples(TypedDict):
    """The latest instances of each process, and the latest event of each type."""

    items: Annotated[list[KeySample], about("The keys that the latest instances and events would get.")]


@route("GET", "processes/{process_id}/business-key", needs=Scope.READ_VARIABLES)
def get_business_key(request: _Request) -> BusinessKey:
    """Read which variable is a process's business key."""
    return {"variable": _find_choice(request)}


@route("PUT", "processes/{process_id}/business-key", needs=Scope.READ_VARIABLES, changes_all_cells=True)
def choose_business_key(request: _Request, body: BusinessKeyChoice) -> BusinessKey:
    """Choose a process's business key.

    It holds for all versions, and for the instances that exist.
    """
    entries = request.view.key_variables
    is_new = not _find_choice(request)
    with refusing_invalid(), writing("business key"):
        if not body.variable.strip():
            entries.delete(request.name)
            return {"variable": ""}
        if is_new and len(entries) >= MAX_CHOICES:
            detail = f"At most {MAX_CHOICES} processes can have a variable as their business key. Remove one first."
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
        entries.put(chosen := KeyVariable(request.name, clean_path(body.variable)))
    return {"variable": chosen.variable}


def _find_choice(request: _Request) -> str:
    if chosen := request.view.key_variables.get(request.name):
        return chosen.variable
    if not request.database.execute("SELECT 1 FROM definitions WHERE process_id = ?", (request.name,)).fetchone():
        raise not_found(f"The history has no process {request.name[:200]!r}.")
    return ""


def _merge_samples(request: _Request, parts: list[KeySamples]) -> KeySamples:
    samples = [item for part in parts for item in part["items"]]
    of_instances = sort_by_start(it for it in samples if it["instance_key"])
    items = []
    for process_id in request.read_query(KeySampleQuery).processes:
        items += [it for it in of_instances if it["origin"] == process_id][:_SAMPLES]
    return {"items": items + [it for it in samples if not it["instance_key"]]}


@route("GET", "key-samples", needs=Scope.READ_VARIABLES, merge=_merge_samples, may_scan=True)
def list_key_samples(request: _Request, query: KeySampleQuery) -> KeySamples:
    """Preview the business keys of a process or a monitor."""
    with refusing_invalid():
        path = query.variable_key and clean_path(query.variable_key)
        event_key = clean_event_key(query.event_key)
    items: list[KeySample] = [
        {"origin": process_id, "instance_key": str(key), "business_key": read_key(request.database, key, path)}
        for process_id in (query.processes if path else ())
        for key in find_latest(request.database, process_id, _SAMPLES)
    ]
    if request.is_part:
        add_start_times(request, items)
    if (query.event_types or query.event_sources) and not request.view.events.is_unused:
        items += islice(_sample_events(request.view.events, query, event_key), 4 * _SAMPLES)
    return {"items": items}


def _sample_events(events: EventStore, query: KeySampleQuery, event_key: str) -> Iterator[KeySample]:
    types = compile_patterns(query.event_types)
    sources = compile_patterns(query.event_sources)
    column, find_key = locate_key(event_key)
    seen = set()
    for number, source, kind in events.database.execute(_LATEST_EVENTS).fetchall():
        if (source, kind) not in seen and types.match(kind) and sources.match(source):
            seen.add((source, kind))
            (value,) = events.database.execute(f"SELECT {column} FROM events WHERE number = ?", (number,)).fetchone()
            yield {"origin": kind, "instance_key": None, "business_key": find_key(value)}
