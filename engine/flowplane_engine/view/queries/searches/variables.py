"""Variables, and the filters by their values."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_SEARCHES, SEARCH, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.protocol.searches.operators import (
    JSON_OPERAND,
    list_variable_conditions,
    read_tests,
    read_value_tests,
)
from flowplane_engine.protocol.spreading import VARIABLE_PARTITION_SHIFT, VARIABLE_PATH
from flowplane_engine.view.history.tables.shared_values import INDEXED_VALUE, select_value
from flowplane_engine.view.history.tables.shared_variables import ALL_VARIABLES, VARIABLE_SOURCES, variables_of
from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES, compact_json
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.operators import (
    KEY,
    TEXT,
    Related,
    ValueKind,
    all_of,
    any_of,
    compare,
    surround,
)
from flowplane_engine.view.queries.searches.pages import IN_ALL_CELLS, get, search
from flowplane_engine.view.queries.searches.places import in_element, in_instance
from flowplane_engine.view.queries.searches.resource import ResultMember, Searchable, column, flag

if TYPE_CHECKING:
    from flowplane_engine.view.queries.searches.operators import Bindings, FieldFilter

# What a search shows of a value, unless it asks for all.
PREVIEW_LENGTH: Final = 8191
STORED_TEXT: Final = select_value("v")
_LARGE: Final = "FROM large_values l WHERE l.scope = v.scope AND l.name = v.name"
_PARTS: Final = "FROM collection_parts p WHERE p.instance = v.instance AND p.scope = v.scope AND p.name = v.name"
_COLLECTED: Final = f"SELECT '[' || group_concat(results) || ']' FROM (SELECT results {_PARTS} ORDER BY number)"
_VALUE: Final = f"""compact_json(CASE WHEN v.size > {MAX_VALUE_BYTES}
    THEN coalesce(({_COLLECTED}), (SELECT {select_value("l")} {_LARGE}), {STORED_TEXT}) ELSE {STORED_TEXT} END)"""
_IS_CUT: Final = f"v.size > {MAX_VALUE_BYTES} AND NOT EXISTS (SELECT 1 {_LARGE}) AND NOT EXISTS (SELECT 1 {_PARTS})"
SELECT_WHOLE_VALUE: Final = f"SELECT {_VALUE}, {_IS_CUT} FROM {variables_of('?1')} v WHERE scope = ?2 AND name = ?3"
_IS_LONG: Final = f"v.size > {PREVIEW_LENGTH} AND length(compact_json({STORED_TEXT})) > {PREVIEW_LENGTH}"
_START: Final = INDEXED_VALUE.replace("value", "v.value")

# The log has no key for a variable. So it is made of the scope's partition, the low bits of the scope's key, and the
# variable's place in the scope. None is ever removed from a scope, so every view comes to the same key.
_PLACE_BITS = 20
_SCOPE_BITS = VARIABLE_PARTITION_SHIFT - _PLACE_BITS
_LOW: Final = 2**_SCOPE_BITS - 1
_PLACE: Final = " + ".join(
    f"(SELECT count(*) FROM {source} o WHERE o.instance = v.instance AND o.scope = v.scope AND +o.rowid < v.rowid)"
    for source in VARIABLE_SOURCES
)
_KEY: Final = f"""((((v.scope >> {PARTITION_SHIFT}) - 1 << {_SCOPE_BITS} | (v.scope & {_LOW})) << {_PLACE_BITS})
    + {_PLACE})"""
_IN_WANTED_SCOPES: Final = " UNION ALL ".join(
    f"""SELECT o.rowid AS id, o.instance, o.scope, o.name
    FROM elements e CROSS JOIN {source} o ON o.instance = e.instance AND o.scope = e.key
    WHERE e.key IN (SELECT scope FROM wanted)"""
    for source in VARIABLE_SOURCES
)
# A restore skips keys, so the scope's high bits may be set.
_WITH_KEYS: Final = f"""(v.instance, v.scope, v.name) IN (WITH RECURSIVE wanted (scope, place) AS (
    SELECT ((k.value >> {_SCOPE_BITS + _PLACE_BITS}) + 1 << {PARTITION_SHIFT}) + (k.value >> {_PLACE_BITS} & {_LOW}),
        k.value & {2**_PLACE_BITS - 1} FROM json_each({{}}) k
    UNION ALL SELECT scope + {_LOW + 1}, place FROM wanted
    WHERE EXISTS (SELECT 1 FROM elements WHERE key > scope + {_LOW} AND key <= scope | {2**PARTITION_SHIFT - 1})
) SELECT instance, scope, name FROM (
    SELECT *, row_number() OVER (PARTITION BY scope ORDER BY id) - 1 AS place FROM ({_IN_WANTED_SCOPES})
) WHERE (scope, place) IN wanted)"""


def _has_key(keys: list[int], values: Bindings) -> str:
    return _WITH_KEYS.format(values.add(str(keys)))


def _read_json(value: Any) -> str:
    try:
        return compact_json(msgspec.json.format(TEXT.read(value), indent=-1))
    except ValueError, msgspec.DecodeError, RecursionError:
        raise ValueError(JSON_OPERAND) from None


def _list_spellings(text: str) -> set[str]:
    """Clients write the same number as 12, 12.0 or 12.00."""
    with suppress(ValueError, ArithmeticError):
        spellings = repr(float(text)), *(f"{float(text):.{places}f}" for places in range(7))
        return {text, *(spelling for spelling in spellings if Decimal(spelling) == Decimal(text))}
    return {text}


def _has_value(texts: list[str], values: Bindings) -> str:
    """Only short scalars are stored in one spelling, by which the index finds them."""
    others = {text for text in texts if text[0] in "[{" or len(text) > PREVIEW_LENGTH // 2}
    tests = []
    if others:
        tests.append(f"{_VALUE} IN {values.add_all(list(others))}")
    scalars: list[str] = []
    for text in texts:
        if text not in others:
            scalars += _list_spellings(text)
    if scalars:
        listed = f"FROM json_each({values.add(msgspec.json.encode(scalars).decode())})"
        starts = f"likelihood({_START} IN (SELECT {INDEXED_VALUE} {listed}), 0.0001)"
        tests.append(f"{starts} AND {STORED_TEXT} IN (SELECT value {listed})")
    return any_of(tests)


def _compare_value(condition: Any, values: Bindings, within: str | Related = "{}") -> str:
    read_value_tests(condition, _read_json)
    return compare(_VALUE, ValueKind(_read_json, str), within=within, equals=_has_value)(condition, values)


def in_variables(instance: str, scope: str = "") -> Related:
    """Return the variables of a row's instance, or only those of one scope in it. Arguments are columns."""
    own = f"SELECT 1 FROM {variables_of(instance)} v WHERE {{}}"
    if not scope:
        return Related(instance, f"SELECT v.instance FROM {ALL_VARIABLES} v WHERE {{}}", own)
    own += f" AND v.scope = {scope}"
    if scope == instance:
        return Related(instance, f"SELECT v.instance FROM {ALL_VARIABLES} v WHERE v.scope = +v.instance AND {{}}", own)
    return Related(f"({instance}, {scope})", f"SELECT v.instance, v.scope FROM {ALL_VARIABLES} v WHERE {{}}", own)


def by_variables(within: str | Related, *, differs_if_missing: bool = False) -> FieldFilter:
    """Return the filter for a list of names and values. `within` is as for `compare`, and reads variables as `v`."""

    def compile_one(name: str, condition: Any, values: Bindings) -> str:
        has_name = f"likelihood(v.name = {values.add(name)}, 0.1) AND {{}}"
        named = within.narrow(has_name) if isinstance(within, Related) else within.format(has_name)
        comparison = _compare_value(condition, values, named)
        only_excludes = all(test.is_negated and test.operator == "IN" for test in read_tests(condition, _read_json))
        if only_excludes and not differs_if_missing:
            return all_of([surround(named, "1", values), comparison])
        return comparison

    def compile_all(items: Any, values: Bindings) -> str:
        return all_of(compile_one(name, condition, values) for name, condition in list_variable_conditions(items))

    return compile_all


# A cursor holds the value that it is sorted by.
_WHOLE: Final = ResultMember(_VALUE, str, _compare_value, order=f"substr({STORED_TEXT}, 1, 200)")
_IS_PREVIEW: Final = flag(f"v.size > {MAX_VALUE_BYTES} OR {_IS_LONG}")
VARIABLES: Final = Searchable(
    "variable",
    tuple(f"{source} v" for source in VARIABLE_SOURCES),
    ("v.instance", "v.scope", "v.name"),
    {
        "variableKey": column(_KEY, KEY, equals=_has_key),
        "name": column("v.name", share=0.1),
        "value": _WHOLE,
        "isTruncated": replace(flag(_IS_CUT), filter=_IS_PREVIEW.filter),
        "scopeKey": in_element("v.scope", "v.instance"),
        **in_instance("v.instance"),
    },
)
_PREVIEW: Final = ResultMember(
    STORED_TEXT, lambda value: compact_json(value)[:PREVIEW_LENGTH], _compare_value, order=_WHOLE.order
)
_PREVIEWS: Final = replace(VARIABLES, members={**VARIABLES.members, "value": _PREVIEW, "isTruncated": _IS_PREVIEW})


def choose_variables(request: ViewRequest) -> Searchable:
    """Return the variables as the parameter `truncateValues` asks for them. Raises `Refused`."""
    truncates = request.parameters.get("truncateValues", ["true"])[0].lower()
    if truncates not in ("true", "false"):
        raise Refused("The query parameter truncateValues is true or false.")
    return _PREVIEWS if truncates == "true" else VARIABLES


route = Router[ViewRequest](FIRST_SEARCHES, dialect=Dialect.REST, may_scan=True, spread=Spread.BY_KEY)


@route("POST", "/variables/search", scopes=(Scope.READ_INSTANCES,), forwarding=SEARCH, **IN_ALL_CELLS)
def _search(request: ViewRequest) -> object:
    return search(choose_variables(request), request)


route.add("GET", VARIABLE_PATH, partial(get, VARIABLES), is_internal=True)
