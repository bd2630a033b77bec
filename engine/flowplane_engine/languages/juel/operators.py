"""The operators. The types of both operands decide which type they are converted to."""

from __future__ import annotations

import math
import operator
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from uuid import UUID

from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.feel.java.texts import to_units
from flowplane_engine.languages.juel.big_numbers import (
    compute_big_integers,
    compute_decimals,
    to_big_integer,
    to_decimal,
)
from flowplane_engine.languages.juel.coercion import (
    check_own_method,
    spend_on_texts,
    to_boolean,
    to_double,
    to_text,
    to_whole,
)
from flowplane_engine.languages.juel.guesses import find_key, match_classes
from flowplane_engine.languages.juel.java_times import Constant, JavaTime
from flowplane_engine.languages.juel.own_classes import VARIABLE_NAME, is_evident
from flowplane_engine.languages.juel.values import (
    BigInteger,
    Date,
    Float,
    Long,
    Short,
    TypedArray,
    TypedSet,
    is_big_integer,
    is_whole,
    make_decimal,
    name_type,
    split_uuid,
    wrap,
)

_COMPARISONS: Final = ("==", "!=", "<", "<=", ">", ">=")
_ARITHMETIC: Final = {"+": operator.add, "-": operator.sub, "*": operator.mul}


def apply_unary(sign: str, value: Any, context: Context) -> Any:
    """Apply `!`, `empty` or `-`."""
    if sign == "!":
        return not to_boolean(value)
    if sign == "empty":
        # JUEL sees no items in an array of a primitive type, and never calls it empty.
        if type(value) is TypedArray and len(value.stored_type) == len("Object:[I"):
            return False
        return value is None or (isinstance(value, str | list | dict) and not value)
    spend_on_texts(context, value)
    if type(value) is Decimal:
        return make_decimal(value.copy_negate())
    if is_big_integer(value):
        return BigInteger(-value)
    if type(value) is Float:
        return Float(-value)
    if _is_fraction(value):
        return -to_double(value)
    if type(value) is Short:
        return Short(wrap(-value, 16))
    if name_type(value) == "Integer":
        return wrap(-value, 32)
    return Long(wrap(-to_whole(value), 64))


def apply_binary(sign: str, left: Any, right: Any, context: Context) -> Any:
    """Apply an operator that always needs both operands."""
    spend_on_texts(context, left, right)
    if sign in _COMPARISONS:
        compare = _compare_guessed if context.guesses_classes else _test
        return compare(sign, left, right, context)
    if left is None and right is None:
        return Long(0)
    has_decimal = Decimal in (type(left), type(right))
    has_big_integer = is_big_integer(left) or is_big_integer(right)
    has_fraction = _is_fraction(left) or _is_fraction(right)
    if sign != "%" and (has_decimal or (has_big_integer and (has_fraction or sign == "/"))):
        return compute_decimals(sign, to_decimal(left, context), to_decimal(right, context))
    if sign == "/":
        return _divide(to_double(left), to_double(right))
    if has_fraction or has_decimal:
        return _compute_doubles(sign, to_double(left), to_double(right))
    if has_big_integer:
        return compute_big_integers(sign, to_big_integer(left, context), to_big_integer(right, context))
    return _compute_longs(sign, to_whole(left), to_whole(right))


def _test(sign: str, left: Any, right: Any, context: Context) -> bool:
    if sign in ("==", "!="):
        return _is_equal(left, right, context) == (sign == "==")
    return _compare(sign, left, right, context)


def _compare_guessed(sign: str, left: Any, right: Any, context: Context) -> bool:
    types = {type(left), type(right)}
    if types & {Date, JavaTime}:
        return _test(sign, *match_classes(left, right), context)
    if types == {str} and sign not in ("==", "!=") and is_evident(left) and is_evident(right):
        raise EvaluationError(
            "Java orders the constants of an enum by their positions, which its JSON does not tell: "
            "compare with == instead, or write .toString() after the field to order the texts"
        )
    result = _test(sign, left, right, context)
    # Unlike `equals`, an operator also compares a double field with these classes, so both readings are possible.
    if float in types and types & {Decimal, Float} and result != _test(sign, *match_classes(left, right), context):
        raise EvaluationError(
            "the result depends on the class of a fraction inside your own class, which its JSON does not tell: "
            f"declare the field in the cluster variable {VARIABLE_NAME}"
        )
    return result


def java_equals(left: Any, right: Any, context: Context) -> bool:
    """Compare as the method `equals` does, for which the Integer 1 differs from the Long 1."""
    context.spend(1)
    if context.guesses_classes and name_type(left) != name_type(right):
        left, right = match_classes(left, right)
    if name_type(left) != name_type(right):
        return False
    if type(left) is TypedArray or type(right) is TypedArray:
        return left is right
    if type(left) is TypedSet or type(right) is TypedSet:
        # The JSON of a set is a list.
        are_sets = type(left) is type(right) or context.guesses_classes
        return are_sets and len(left) == len(right) and _have_same_items(left, right, context)
    if isinstance(left, list):
        return len(left) == len(right) and all(java_equals(a, b, context) for a, b in zip(left, right, strict=True))
    if isinstance(left, dict):
        check_own_method(left, "equals", context)
        check_own_method(right, "equals", context)
        return len(left) == len(right) and _has_entries(left, right, context)
    if isinstance(left, float | Decimal):
        # NaN equals itself, 0.0 differs from -0.0, and the BigDecimal 1.5 differs from 1.50.
        return repr(left) == repr(right)
    spend_on_texts(context, left)
    return bool(left == right)


def _has_entries(entries: dict[Any, Any], wanted: dict[Any, Any], context: Context) -> bool:
    context.spend(len(wanted))
    keys = [find_key(entries, key, context) for key in wanted]
    pairs = zip(keys, wanted.values(), strict=True)
    return all(key in entries and java_equals(entries[key], value, context) for key, value in pairs)


def _have_same_items(left: list[Any], right: list[Any], context: Context) -> bool:
    if not any(isinstance(item, list | dict) for item in (*left, *right)):
        context.spend(len(left))
        spend_on_texts(context, *left, *right)
        if {(name_type(it), repr(it)) for it in left} == {(name_type(it), repr(it)) for it in right}:
            return True
        if not context.guesses_classes or set(map(name_type, left)) == set(map(name_type, right)):
            return False
    return _has_items(right, left, context) and _has_items(left, right, context)


def _has_items(items: list[Any], wanted: list[Any], context: Context) -> bool:
    return all(any(java_equals(each, item, context) for item in items) for each in wanted)


def _is_fraction(value: Any) -> bool:
    return type(value) in (float, Float) or (type(value) is str and any(mark in value for mark in ".eE"))


def _divide(left: float, right: float) -> float:
    if right == 0:
        return left * math.copysign(math.inf, right)
    return left / right


def _compute_doubles(sign: str, left: float, right: float) -> float:
    if sign != "%":
        return float(_ARITHMETIC[sign](left, right))
    if right == 0 or math.isinf(left):
        return math.nan
    return math.fmod(left, right)


def _compute_longs(sign: str, left: int, right: int) -> Long:
    if sign != "%":
        return Long(wrap(_ARITHMETIC[sign](left, right), 64))
    if right == 0:
        raise EvaluationError("a division by zero has no remainder")
    remainder = abs(left) % abs(right)
    return Long(-remainder if left < 0 else remainder)


def _is_equal(left: Any, right: Any, context: Context) -> bool:
    if left is None or right is None:
        return left is right
    types = (type(left), type(right))
    if Decimal in types:
        return java_equals(to_decimal(left, context), to_decimal(right, context), context)
    if float in types or Float in types:
        return java_equals(to_double(left), to_double(right), context)
    if is_big_integer(left) or is_big_integer(right):
        return to_big_integer(left, context) == to_big_integer(right, context)
    if is_whole(left) or is_whole(right):
        return to_whole(left) == to_whole(right)
    if bool in types:
        return to_boolean(left) == to_boolean(right)
    if str in types:
        return to_text(left, context) == to_text(right, context)
    return java_equals(left, right, context)


def _compare(sign: str, left: Any, right: Any, context: Context) -> bool:
    if left is right:
        return sign in ("<=", ">=")
    if left is None or right is None:
        return False
    if sign == "<":
        return _is_less(left, right, context)
    if sign == ">":
        return _is_less(right, left, context)
    if sign == "<=":
        return not _is_less(right, left, context)
    return not _is_less(left, right, context)


def _is_less(left: Any, right: Any, context: Context) -> bool:
    types = {type(left), type(right)}
    if Decimal in types:
        return to_decimal(left, context) < to_decimal(right, context)
    if float in types or Float in types:
        return to_double(left) < to_double(right)
    if is_big_integer(left) or is_big_integer(right):
        return to_big_integer(left, context) < to_big_integer(right, context)
    if is_whole(left) or is_whole(right):
        return to_whole(left) < to_whole(right)
    if str in types:
        return to_units(to_text(left, context), context) < to_units(to_text(right, context), context)
    if types == {Date}:
        return bool(left.moment < right.moment)
    if types in ({bool}, {datetime}):
        return bool(left < right)
    if types == {UUID}:
        return split_uuid(left) < split_uuid(right)
    if types == {JavaTime} and left.kind == right.kind:
        return bool(left.rank < right.rank)
    if types == {Constant} and left.kind == right.kind and left.kind not in ("ZoneRegion", "Period"):
        # An eastern offset comes first, as its clocks do.
        return bool(left.number > right.number if left.kind == "ZoneOffset" else left.number < right.number)
    raise EvaluationError(f"the types {name_type(left)} and {name_type(right)} cannot be compared")
