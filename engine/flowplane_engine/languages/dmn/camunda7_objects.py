"""What FEEL in a Camunda 7 decision sees of Java's classes, such as a Date, a set or an application's own class."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.dmn.camunda7_dates import read_date
from flowplane_engine.languages.feel import Context, EvaluationError, decode_json, parse_temporal
from flowplane_engine.languages.feel.camunda7 import mark_time
from flowplane_engine.languages.feel.opaque import OPAQUE
from flowplane_engine.languages.feel.temporal import MonthsDuration, TimeDuration
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.juel.fields import read_field
from flowplane_engine.languages.juel.initial_values import complete, decode_losslessly
from flowplane_engine.languages.juel.java_times import Constant, JavaTime, split_period, write_time
from flowplane_engine.languages.juel.moments import from_millis, write_iso
from flowplane_engine.languages.juel.object_types import (
    ANY,
    CLASSES,
    LONGS,
    OBJECT,
    VALUE_CLASSES,
    ObjectType,
    has_guesses,
    read_object_type,
)
from flowplane_engine.languages.juel.own_classes import (
    VARIABLE_NAME,
    OwnClasses,
    are_declared,
    check_absent,
    check_declared,
    check_method,
    check_not_copied,
    find_classes,
    find_field,
    is_evident,
    is_no_property,
    is_quoted_number,
    refuse_field,
)
from flowplane_engine.languages.juel.stored import load
from flowplane_engine.languages.juel.value_classes import KINDS, read_value
from flowplane_engine.languages.juel.values import Float

if TYPE_CHECKING:
    from collections.abc import Callable

_DATE: Final = ObjectType(CLASSES["Date"])
# Camunda 7's FEEL has no type for these, nor for an array or any other collection that is no List.
_OPAQUE_VALUES: Final = tuple(VALUE_CLASSES[it] for it in ("UUID", "Instant", "ZoneOffset", "ZoneRegion"))
# Java's JSON readers make a LinkedList for the interfaces Queue and Deque.
_NO_LIST: Final = re.compile(r"\[|\w(?:Queue|Deque)\b|Set\b")
_NEEDS_CONVERSION: Final = re.compile(
    "|".join([_NO_LIST.pattern, *map(re.escape, (_DATE.name, *VALUE_CLASSES.values()))])
)
# A field takes about as long to give to Java as this many steps of an expression.
_STEPS_PER_FIELD: Final = 10
# The keys and positions that lead from a variable to one of its parts.
type _Path = tuple[str | int, ...]


class OwnObject:
    """A `JavaObject` of an application's own class. `read_json` returns the JSON from which FEEL has its context."""

    def __init__(self, read_json: Callable[[], bytes], known: ObjectType, classes: OwnClasses) -> None:
        self._read_json = read_json
        self._known = known
        self._classes = classes
        self.class_name = known.name

    def check_absent(self, name: str) -> None:
        """See `JavaObject`."""
        if not is_no_property(self._known, name, self._classes):
            advice = f'. If the class has no such property, declare "{name[:100]}": null'
            check_absent(self._known, name, self._classes, advice)

    def check_not_hidden(self, name: str) -> None:
        """See `JavaObject`."""
        if not is_no_property(self._known, name, self._classes):
            raise EvaluationError(
                f"in a filter, a property of {self._known.name[:100]} would hide the variable {name[:100]!r}, and its "
                f"JSON does not show every property. Declare it in the cluster variable {VARIABLE_NAME}: with its "
                f'initial value if it is a field, or as "{name[:100]}": null if the class has no such property'
            )

    def check_search(self) -> None:
        """See `JavaObject`."""
        check_method(self._known, "equals", self._classes)

    def read_field(self, name: str, context: Context) -> Any:
        """Return a field as Java has it. The context notes a guess, unless the field's own type tells of that."""
        context.spend(_STEPS_PER_FIELD)
        was_guessed = context.guesses_classes
        field = read_field(self._for_juel, self._known, name, context)
        needs_mark = not is_evident(field) and not has_guesses(getattr(field, "stored_type", ""))
        context.guesses_classes = was_guessed or (context.guesses_classes and needs_mark)
        return field

    @cached_property
    def _for_juel(self) -> Any:
        return load(Stored(self._read_json(), OBJECT + self._known.write()))


class _CopiedObject:
    """A `JavaObject` of which a variable has only a map, because it has passed through a decision."""

    def __init__(self, class_name: str, classes: OwnClasses) -> None:
        self.class_name = class_name
        self._classes = classes

    def check_absent(self, name: str) -> None:
        check_not_copied([self.class_name], name, self._classes)

    def check_not_hidden(self, name: str) -> None:
        self.check_absent(name)

    def check_search(self) -> None:
        """Java compares a map by its entries."""


def read_stored(stored: Stored, zone: str, context: Context, *, for_camunda7: bool) -> Any:
    """Return a variable as FEEL in a decision sees it. Raises `EvaluationError`.

    With `for_camunda7`, it is for Camunda 7's own FEEL: times are Java's, and an object without a type is `OPAQUE`.
    """
    known = _DATE if stored.type == "Date" else read_object_type(stored.type)
    has_declared = known.has_own_class and are_declared(find_classes(context.platform))
    if known.has_own_class and not has_declared:
        context.expect_objects().has_unknown = True
    if known is _DATE or has_declared or _NEEDS_CONVERSION.search(stored.type):
        json = complete(stored, context).json
        return _Reader(json, zone, context, for_camunda7).convert(decode_json(json), known, ())
    return decode_json(stored.json)


class _Source:
    """A variable's JSON. FEEL's own values do not tell the Double 1.0 from the Integer 1."""

    def __init__(self, json: bytes) -> None:
        self._json = json

    def read_part(self, path: _Path) -> bytes:
        part = self._with_digits
        for step in path:
            part = part[step]
        return msgspec.json.encode(part)

    @cached_property
    def _with_digits(self) -> Any:
        return decode_losslessly(self._json)


class _Reader:
    def __init__(self, json: bytes, zone: str, context: Context, for_camunda7: bool) -> None:
        self._source = _Source(json)
        self._zone = zone
        self._context = context
        self._for_camunda7 = for_camunda7
        self._classes = find_classes(context.platform)

    def convert(self, value: Any, known: ObjectType, path: _Path) -> Any:
        if known is LONGS:
            return value
        if value is not None and known.name in _OPAQUE_VALUES:
            return OPAQUE if self._for_camunda7 else value
        if known.stored_type in KINDS:
            kind = KINDS[known.stored_type]
            return self._mark(_convert_single(value, kind)) if self._for_camunda7 or kind != "Period" else value
        if type(value) in (str, int) and known.name == _DATE.name:
            with suppress(ValueError, OverflowError):
                return self._mark(read_date(write_iso(from_millis(value)) if type(value) is int else value, self._zone))
        if self._for_camunda7 and type(value) is list and _NO_LIST.search(known.name):
            return OPAQUE
        names_items = known.arguments or known.members or known.is_array or known.is_own_class
        if type(value) is list and names_items:
            return [self.convert(item, known.find_item(index), (*path, index)) for index, item in enumerate(value)]
        if type(value) is dict and names_items:
            entries = {key: self._convert_entry(item, known, key, path) for key, item in value.items()}
            if known.is_own_class and are_declared(self._classes):
                self._context.spend(1 + len(value))
                check_declared(value, known, self._classes, is_whole=True)
                own = OwnObject(partial(self._source.read_part, path), known, self._classes)
                self._context.expect_objects().add(entries, own)
            elif known.origins:
                self._context.expect_objects().add_map(
                    entries, [_CopiedObject(it, self._classes) for it in known.origins]
                )
            return entries
        return value

    def _mark(self, value: Any) -> Any:
        return mark_time(value) if self._for_camunda7 else value

    def _convert_entry(self, value: Any, owner: ObjectType, name: str, path: _Path) -> Any:
        field = find_field(owner, name, self._classes) or ANY
        if owner.is_own_class and is_quoted_number(value, field):
            return decode_json(value.encode())
        found = self.convert(value, field, (*path, name))
        if owner.is_own_class and field.name == _DATE.name and type(found) in (str, int):
            raise refuse_field(owner, name, field)
        return found


def _convert_single(value: Any, kind: str) -> Any:
    found = read_value(kind, value)
    if type(found) is Float:
        return decode_json(repr(found).encode())
    if isinstance(found, Constant) and kind == "Period":
        return _convert_period(found)
    if not isinstance(found, JavaTime):
        return value
    with suppress(ValueError, OverflowError):
        return TimeDuration(found.nanos) if kind == "Duration" else parse_temporal(write_time(found, with_seconds=True))
    return value


def _convert_period(period: Constant) -> MonthsDuration:
    years, months, days = split_period(period.text)
    if days:
        raise EvaluationError(
            f"FEEL reads a Period as years and months, but {period.text} has days: store a Duration or a text instead, "
            f"or declare such a field as String in {VARIABLE_NAME}"
        )
    return MonthsDuration(12 * years + months)
