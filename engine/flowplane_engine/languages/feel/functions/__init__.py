"""The built-in functions; importing a module of them registers its functions."""

from flowplane_engine.languages.feel.functions import (
    aggregates,
    camunda7,
    contexts,
    dates,
    general,
    lists,
    numbers,
    patterns,
    ranges,
    strings,
)
from flowplane_engine.languages.feel.functions.registry import FUNCTIONS, compile_call

__all__ = [
    "FUNCTIONS",
    "aggregates",
    "camunda7",
    "compile_call",
    "contexts",
    "dates",
    "general",
    "lists",
    "numbers",
    "patterns",
    "ranges",
    "strings",
]
