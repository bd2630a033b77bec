"""Reads a type as Java's source writes it, such as `List<? extends Long>` or `int[]`."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.juel.object_types import ANY, CLASSES, OBJECT, PRIMITIVES, ObjectType, read_object_type

if TYPE_CHECKING:
    from collections.abc import Container

_COLLECTIONS: Final = (
    *("Collection", "List", "ArrayList", "LinkedList", "Queue", "Deque", "ArrayDeque"),
    *("Set", "HashSet", "LinkedHashSet", "SortedSet", "TreeSet"),
    *("Map", "HashMap", "LinkedHashMap", "SortedMap", "TreeMap"),
)
_JAVA_CLASSES: Final = (ANY.name, *CLASSES.values(), *(f"java.util.{name}" for name in _COLLECTIONS))
_PRIMITIVE_LETTERS: Final = {name.lower().replace("integer", "int"): letter for letter, name in PRIMITIVES.items()}
_FULL_NAMES: Final = {
    **{name: name for name in _JAVA_CLASSES},
    **{name.rpartition(".")[2]: name for name in _JAVA_CLASSES},
    **{name: CLASSES[PRIMITIVES[letter]] for name, letter in _PRIMITIVE_LETTERS.items()},
}
_NAME_WITH_BRACKETS: Final = re.compile(r"([\w.$]+)((?:\s*\[\s*\])*)")
_WILDCARD: Final = re.compile(r"\?(\s*extends\b)?")
_RAW_COLLECTION: Final = re.compile(rf"(?:^|[<,\s]|java\.util\.)(?:{'|'.join(_COLLECTIONS)})\b(?!\s*<)")
_INNER_CLASS: Final = re.compile(r"\b[A-Z][\w$]*\.[A-Z]")
NEEDS_TYPE: Final = "needs a type without a name or modifiers, such as long, Date or List<com.example.Item>"


@lru_cache(maxsize=4000)
def read_type(text: str) -> ObjectType | None:
    """Return a type with the names that a variable's `objectTypeName` has, or None if the text is no type."""
    binary_name = _NAME_WITH_BRACKETS.sub(_write_binary_name, _drop_wildcards(text)).strip()
    found = read_object_type(OBJECT + binary_name)
    is_readable = found is not ANY and not found.members and "[]" not in binary_name
    return found if is_readable and found.name else None


def check_type(text: str, own_names: Container[str]) -> ObjectType:
    """Return a type, or raise `ValueError` with the end of a sentence about its field."""
    found = read_type(text)
    if found is None:
        raise ValueError(NEEDS_TYPE)
    check_inner_classes(text)
    if _RAW_COLLECTION.search(text):
        raise ValueError("needs the type of its items, as in List<Long>")
    for name, _ in _NAME_WITH_BRACKETS.findall(_drop_wildcards(text)):
        is_own = name in own_names or ("." in name and ObjectType(name).is_own_class)
        if name not in _FULL_NAMES and not is_own:
            raise ValueError(
                f"has the unknown type {name}. Give a class of your own with its package, "
                "or write Object to leave its class to a guess"
            )
    return found


def check_inner_classes(text: str) -> None:
    """Raise `ValueError` for the name of an inner class that no variable would have."""
    if _INNER_CLASS.search(text):
        raise ValueError("has a dot before an inner class, where a variable has a $, as in com.example.Order$Line")


def is_primitive(text: str) -> bool:
    return text in _PRIMITIVE_LETTERS


def _drop_wildcards(text: str) -> str:
    return _WILDCARD.sub(lambda found: "" if found[1] else "Object", text)


def _write_binary_name(found: re.Match[str]) -> str:
    name = _FULL_NAMES.get(found[1], found[1])
    brackets = "[" * found[2].count("[")
    return brackets + _PRIMITIVE_LETTERS.get(found[1], f"L{name};") if brackets else name
