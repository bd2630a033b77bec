"""The methods of all values, and those of numbers."""

from __future__ import annotations

from flowplane_engine.languages.juel.coercion import to_text, to_whole
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.object_types import CLASSES
from flowplane_engine.languages.juel.operators import java_equals
from flowplane_engine.languages.juel.values import Long

define(
    f"{' '.join(CLASSES)} List Map DateTime Json",
    {
        "toString()": lambda run, value: to_text(value, run.context),
        "equals(Object)": lambda run, value, other: java_equals(value, other, run.context),
    },
)
define(
    "Short Integer Long Double Float BigInteger BigDecimal",
    {
        "intValue()": lambda _, number: to_whole(number, 32),
        "longValue()": lambda _, number: Long(to_whole(number)),
        "doubleValue()": lambda _, number: float(number),
    },
)
define("Boolean", {"booleanValue()": lambda _, value: value})
