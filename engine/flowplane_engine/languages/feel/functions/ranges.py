"""Functions that make and compare ranges; in a comparison, a single value is a range of one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from flowplane_engine.languages.feel import arithmetic, syntax
from flowplane_engine.languages.feel.errors import FeelSyntaxError
from flowplane_engine.languages.feel.functions import dates
from flowplane_engine.languages.feel.functions.registry import builtin
from flowplane_engine.languages.feel.parser import Parser
from flowplane_engine.languages.feel.values import ORDERED_TYPES, Range, make_range, type_name

_MAKERS: dict[str, Callable[[Any], Any]] = {
    "date": dates.to_date,
    "time": dates.to_time,
    "date and time": dates.to_date_time,
    "duration": dates.to_duration,
}


@builtin("range(from: string)")
def parse_range(text: str) -> Range:
    """Read a range such as [1..5) from text; its ends are written out and not calculated."""
    try:
        tree = Parser(text).parse()
    except FeelSyntaxError as error:
        raise ValueError(str(error)) from None
    if type(tree) is not syntax.RangeLiteral:
        raise ValueError("the text is not a range")
    return make_range(
        _read_end(tree.low),
        _read_end(tree.high),
        low_included=tree.low_included,
        high_included=tree.high_included,
    )


def _read_end(node: syntax.Node) -> Any:
    match node:
        case syntax.Literal(value=value):
            return value
        case syntax.Negation(operand=syntax.Literal(value=value)):
            return arithmetic.multiply(value, -1)
        case syntax.Call(function=syntax.Name(name=name), arguments=[syntax.Literal(value=value)]) if name in _MAKERS:
            return _MAKERS[name](value)
    raise ValueError("the ends of a range in a text must be literals")


class _Span(NamedTuple):
    """A range with ends that can be compared: an excluded one is just inside its value."""

    start: tuple[Any, int]
    end: tuple[Any, int]


def _span_of(value: Any) -> _Span:
    if type(value) is Range:
        return _Span((value.low, 0 if value.low_included else 1), (value.high, 0 if value.high_included else -1))
    if type(value) not in ORDERED_TYPES:
        raise TypeError("this has no order")
    return _Span((value, 0), (value, 0))


_Relation = Callable[[_Span, _Span], bool]

_RELATIONS: tuple[tuple[str, str, _Relation], ...] = (  # the relation, the same seen from the other range, its test
    ("before", "after", lambda a, b: a.end < b.start),
    ("meets", "met by", lambda a, b: a.end == b.start and a.end[1] == 0),
    ("overlaps before", "overlaps after", lambda a, b: a.start < b.start <= a.end <= b.end),
    ("finishes", "finished by", lambda a, b: a.end == b.end and a.start >= b.start),
    ("includes", "during", lambda a, b: a.start <= b.start and b.end <= a.end),
    ("starts", "started by", lambda a, b: a.start == b.start and a.end <= b.end),
    ("overlaps", "", lambda a, b: a.start <= b.end and b.start <= a.end),
    ("coincides", "", lambda a, b: a == b),
)
RELATION_NAMES = tuple(name for relation in _RELATIONS for name in relation[:2] if name)


def _register_relation(name: str, holds: _Relation, *, is_reversed: bool) -> None:
    @builtin(f"{name}(range1: any, range2: any)")
    def compare(first: Any, second: Any) -> bool:
        """Test how two ranges or points relate."""
        spans = _span_of(first), _span_of(second)
        if type_name(spans[0].start[0]) != type_name(spans[1].start[0]):
            raise TypeError("the ranges have different types")
        return holds(*(reversed(spans) if is_reversed else spans))


for _name, _reversed_name, _holds in _RELATIONS:
    _register_relation(_name, _holds, is_reversed=False)
    if _reversed_name:
        _register_relation(_reversed_name, _holds, is_reversed=True)
