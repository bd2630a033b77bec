"""A value of FEEL as the cells of a table or a later decision get it back, after Camunda 7 has given it to Java."""

from __future__ import annotations

from typing import Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError, type_name
from flowplane_engine.languages.feel.camunda7 import mark_time, round_to_double
from flowplane_engine.languages.feel.temporal import Time
from flowplane_engine.languages.feel.values import Range, UnaryTest
from flowplane_engine.languages.juel.values import fits

# It limits the work for a value that has the same large part many times.
_ITEM_SIZE: Final = 5


def reenter(value: Any, context: Context) -> Any:
    """Return a value without what Java's classes cannot hold. Raises `EvaluationError`."""
    kind = type(value)
    if value is None or kind is str or kind is bool or (kind is int and fits(value, 64)):
        return value
    if kind is list:
        context.spend(0, _ITEM_SIZE * len(value))
        return [reenter(item, context) for item in value]
    if kind is dict:
        return _reenter_context(value, context)
    if kind is Time and type(value.zone) is str:
        return mark_time(Time(value.nanosecond, value.offset))
    if kind is Range or kind is UnaryTest:
        return None
    return _reenter_number(value) if type_name(value) == "number" else value


def _reenter_number(number: Any) -> Any:
    if number == int(number) and fits(int(number), 64):
        return int(number)
    try:
        return round_to_double(number)
    except ArithmeticError:
        raise EvaluationError("the result is beyond the range of a Double") from None


def _reenter_context(entries: dict[str, Any], context: Context) -> dict[str, Any]:
    """An object comes back as a plain map. Its fields have not left Java, so an object among them is still one."""
    context.spend(0, _ITEM_SIZE * len(entries))
    objects = context.objects
    if objects is None or not (origins := objects.list_origins(entries)):
        copy = {key: reenter(item, context) for key, item in entries.items()}
        # An `OPAQUE` context must keep its identity.
        return copy if copy else entries
    copy = {key: item if objects.find_owner(entries, key) else reenter(item, context) for key, item in entries.items()}
    objects.add_map(copy, origins)
    return copy
