"""Helps people who do not recall a variable's name: lists the names in use, and finds a value under any of them."""

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Annotated, Any, Final, TypedDict

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since
from flowplane_engine.protocol.types import Input, Key, PageQuery, about
from flowplane_engine.support.key_paths import split_path
from flowplane_engine.view.history.tables.rows import read_rows, to_json
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.history.tables.shared_variables import VARIABLE_AT_ROW, VARIABLE_SOURCES
from flowplane_engine.view.history.tables.values import store_value
from flowplane_engine.view.queries.business_keys import (
    OWN_VALUE,
    compile_key_test,
    select_by_business_key,
    show_business_keys,
)
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.schemas import VariableColumn
from flowplane_engine.view.queries.variable_filters import VARIABLES

FIRST_BUSINESS_KEYS: Final = Since("1.7.0", "has no business keys")
_MAX_NAMES: Final = 300
_MAX_NAME_LENGTH: Final = 200
_MAX_MEMBERS: Final = 30
_MAX_DEPTH: Final = 3
_SAMPLED_INSTANCES: Final = 20
_MAX_MATCHES: Final = 10
_MAX_COLUMN_LENGTH: Final = 1000
# This jumps from name to name in the index, however many instances there are.
_NAMES: Final = """SELECT it FROM (WITH RECURSIVE names (it) AS (SELECT min(name) FROM {0}
    UNION ALL SELECT (SELECT min(name) FROM {0} WHERE name > it) FROM names WHERE it NOT NULL LIMIT 2000)
SELECT it FROM names WHERE it NOT NULL)"""
_ALL_NAMES: Final = f"{_NAMES.format('variables')} UNION {_NAMES.format('shared_variables')} ORDER BY 1 LIMIT 2000"
_OF_SAMPLES: Final = " UNION ALL ".join(
    f"SELECT rowid AS number, name FROM {source} WHERE instance IN (SELECT it.value FROM json_each(?1) it)"
    for source in VARIABLE_SOURCES
)
_SAMPLED_ROWS: Final = f"SELECT max(number) FROM ({_OF_SAMPLES}) GROUP BY +name LIMIT 2000"
_SAMPLE: Final = f"SELECT name, {select_value('v')} FROM {VARIABLE_AT_ROW} v"
_IN_PROCESS: Final = "? IN ('', (SELECT process_id FROM instances WHERE key = instance))"
_MATCHES: Final = f"""
SELECT i.key AS instance_key, d.name AS process_name, i.state, ? AS variable, ? AS value
FROM (SELECT DISTINCT instance FROM ({{}}) WHERE {_IN_PROCESS} LIMIT 1000)
CROSS JOIN instances i ON i.key = instance CROSS JOIN definitions d ON d.key = i.definition
ORDER BY started_at DESC, i.key DESC LIMIT {_MAX_MATCHES}"""
_decode_object = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_list = msgspec.json.Decoder(list[msgspec.Raw]).decode

route = Router[ViewRequest](FIRST_BUSINESS_KEYS)


class VariableNameQuery(Input, kw_only=True):
    """Whose names are wanted."""

    process: Annotated[str, about("A process id.")] = ""
    instance: Annotated[Key, about("An instance's key.")] | None = None
    like: Annotated[str, about("Only this name, in any case. It is also looked for in older instances.")] = ""


class VariableNames(TypedDict):
    """Names of variables, and paths such as `customer.city`."""

    items: Annotated[list[str], about("Names of variables, and paths such as `customer.city`.")]


class ValueQuery(Input, kw_only=True):
    """What to look for."""

    value: Annotated[str, about("A text or a number. It is also tried in upper, lower and title case.")] = ""
    process: Annotated[str, about("A process id.")] = ""


class ValueMatch(TypedDict):
    """An instance that has a value."""

    instance_key: Annotated[str, about("The instance that has the value.")]
    business_key: Annotated[
        str | None, about("The instance's business key, such as an order number. Null if none is known.")
    ]
    process_name: Annotated[str, about("The process's name, for people.")]
    state: Annotated[str, about("`active`, `completed`, `canceled`, or `unknown` if the history lacks its end.")]
    variable: Annotated[str | None, about("Null if the value is its business key or id.")]
    value: Annotated[str, about("What was found in the instance.")]


class ValueMatches(TypedDict):
    """At most ten instances, those with the business key first."""

    items: Annotated[list[ValueMatch], about("At most ten instances, those with the business key first.")]


def sort_paths(paths: Iterable[str]) -> list[str]:
    """Return each name once, and the paths of members after them."""
    return sorted(set(paths), key=lambda it: (it.count("."), it.casefold(), it))


def _merge_names(_request: ViewRequest, parts: list[VariableNames]) -> VariableNames:
    return {"items": sort_paths(name for part in parts for name in part["items"])[:_MAX_NAMES]}


@route("GET", "variable-names", may_scan=True, needs=Scope.READ_VARIABLES, merge=_merge_names)
def list_variable_names(request: ViewRequest, query: VariableNameQuery) -> VariableNames:
    """List the names of the latest instances' variables."""
    database = request.database
    like = query.like.casefold()
    if query.instance is not None:
        keys = [query.instance]
    else:
        keys = find_latest(database, query.process, _SAMPLED_INSTANCES)
    rows = database.execute(_SAMPLED_ROWS, (to_json(keys),)).fetchall()
    names = {path for row in rows for path in list_paths(*database.execute(_SAMPLE, row).fetchone())}
    if query.instance is None and (like or not query.process):
        used = f"SELECT 1 FROM {VARIABLES} WHERE name = ? AND {_IN_PROCESS} LIMIT 1"
        for (name,) in database.execute(_ALL_NAMES).fetchall():
            if not like or (name.casefold() == like and database.execute(used, (name, query.process)).fetchone()):
                names.add(name)
    wanted = (it for it in names if like in ("", it.casefold()) and len(it) <= _MAX_NAME_LENGTH)
    return {"items": sort_paths(wanted)[:_MAX_NAMES]}


def add_start_times(request: ViewRequest, items: list[Any]) -> None:
    """In a cell's part, add to items with an `instance_key` what `sort_by_start` needs."""
    for item in items:
        query = "SELECT started_at FROM instances WHERE key = ?"
        (item["started"],) = request.database.execute(query, (int(item["instance_key"]),)).fetchone()


def sort_by_start(items: Iterable[Any]) -> list[Any]:
    """Return the items of the latest instances first, without what `add_start_times` has added."""
    return sorted(items, key=lambda it: (it.pop("started"), int(it["instance_key"])), reverse=True)


def _merge_matches(request: ViewRequest, parts: list[ValueMatches]) -> ValueMatches:
    spellings = _list_spellings(request.read_query(ValueQuery).value)
    items = sort_by_start(item for part in parts for item in part["items"])
    items.sort(key=lambda it: (spellings.index(it["value"]), it["variable"] or ""))
    return {"items": items[:_MAX_MATCHES]}


def _list_spellings(value: str) -> list[str]:
    return list(dict.fromkeys((value, value.upper(), value.lower(), value.title())))


@route("GET", "value-matches", may_scan=True, needs=Scope.READ_VARIABLES, merge=_merge_matches)
def list_value_matches(request: ViewRequest, query: ValueQuery) -> ValueMatches:
    """Find instances by their business key, or by the value of any variable."""
    found: dict[str, ValueMatch] = {}
    for variable, text, keys, values in _list_searches(request, query.value) if query.value else ():
        for row in read_rows(request.database, _MATCHES.format(keys), (variable, text, *values, query.process)):
            found.setdefault(row["instance_key"], row)
        if len(found) >= _MAX_MATCHES:
            break
    show_business_keys(request, items := list(found.values())[:_MAX_MATCHES])
    if request.is_part:
        add_start_times(request, items)
    return {"items": items}


def _list_searches(request: ViewRequest, value: str) -> Iterator[tuple[str | None, str, str, list[str]]]:
    names = request.database.execute(_ALL_NAMES).fetchall()
    for text in _list_spellings(value):
        yield None, text, *select_by_business_key(request, text)
        test, values = compile_key_test(text)
        for (name,) in names:
            yield name, text, f"SELECT instance FROM {VARIABLES} WHERE name = ? AND {test}", [name, *values]


def find_latest(database: sqlite3.Connection, process_id: str, count: int) -> list[int]:
    """Return the keys of a process's latest instances, or with "" of any."""
    variants = [f"state = '{it}'" for it in ("active", "completed", "canceled")]
    listing = Listing("instances", ("started_at", "key"), is_descending=True, variants=variants)
    listing.filter("process_id = ?", process_id)
    return [key for _, key in listing.find(database, PageQuery(), count)]


def list_paths(path: str, value: str | msgspec.Raw) -> Iterator[str]:
    """Yield a variable's name, and the paths of its first members."""
    yield path
    if path.count(".") < _MAX_DEPTH:
        with suppress(msgspec.DecodeError, RecursionError):
            for name, member in islice(_decode_object(value).items(), _MAX_MEMBERS):
                if name.isidentifier():
                    yield from list_paths(f"{path}.{name}", member)


def read_column(database: sqlite3.Connection, instance: int, path: str) -> VariableColumn:
    """Return an instance's value at a clean path."""
    name = str(split_path(path)[0])
    found = database.execute(OWN_VALUE, (instance, name)).fetchone()
    return pick_column({name: found[0]} if found else {}, path)


def pick_column(variables: dict[str, str], path: str) -> VariableColumn:
    """Return the value at a clean path. It is not parsed, so numbers keep their digits."""
    name, *members = split_path(path)
    try:
        value = msgspec.Raw(variables[str(name)])
        for member in members:
            if isinstance(member, int):
                value = _decode_list(value)[member]
            else:
                value = _decode_object(value)[member]
    except LookupError, msgspec.ValidationError:
        return {"name": path, "value": None, "is_cut_off": False}
    except msgspec.DecodeError, RecursionError:
        return {"name": path, "value": None, "is_cut_off": True}
    text = store_value(value)
    return {"name": path, "value": text[:_MAX_COLUMN_LENGTH], "is_cut_off": len(text) > _MAX_COLUMN_LENGTH}
