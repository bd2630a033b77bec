"""The methods and functions that expressions may call. Importing a module adds its methods to the table."""

from flowplane_engine.languages.juel.methods import (
    collections,
    dates,
    execution,
    general,
    spin,
    strings,
    typed_values,
    value_classes,
)
from flowplane_engine.languages.juel.methods.table import FUNCTIONS, METHODS, call, find_getter

__all__ = [
    "FUNCTIONS",
    "METHODS",
    "call",
    "collections",
    "dates",
    "execution",
    "find_getter",
    "general",
    "spin",
    "strings",
    "typed_values",
    "value_classes",
]
