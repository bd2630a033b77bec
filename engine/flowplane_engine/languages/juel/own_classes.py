"""The fields of an application's own classes, which its team declares in a cluster variable.

The engine cannot load such a class, and its JSON does not tell a Long from an Integer, or a Date from a number.
`juel.guesses` has the rules for the fields that nobody has declared.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, OBJECT, PRIMITIVES, ObjectType, read_object_type

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

VARIABLE_NAME: Final = "JAVA_CLASSES"
# The types of each class's fields, as a team has written them. An earlier release may have stored any value.
type OwnClasses = Mapping[str, Any]
NO_CLASSES: Final[OwnClasses] = {}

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
_CLASS_NAME: Final = re.compile(r"[\w$]+(\.[\w$]+)*")
_INNER_CLASS: Final = re.compile(r"\b[A-Z][\w$]*\.[A-Z]")
_WRITE_DOLLAR: Final = "has a dot before an inner class, where a variable has a $, as in com.example.Order$Line"
_MAX_TYPE_LENGTH: Final = 300
_EXAMPLE: Final = '{"com.example.Order": {"id": "Long", "items": "List<com.example.Item>"}}'
_NUMBER_CLASSES: Final = frozenset(
    CLASSES[name] for name in ("Short", "Integer", "Long", "Float", "Double", "BigInteger", "BigDecimal")
)
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]{0,99})(\.[0-9]{1,100})?")
_DIGIT: Final = re.compile(r"\d")


def find_classes(platform: Mapping[str, Any] | None) -> OwnClasses:
    """Return the declarations among a cluster's variables."""
    declared = platform["vars"]["env"].get(VARIABLE_NAME) if platform else None
    return declared if type(declared) is dict else NO_CLASSES


def check_classes(classes: Any) -> None:
    """Raise `ValueError` unless a value declares classes."""
    if type(classes) is not dict or not all(type(fields) is dict for fields in classes.values()):
        raise ValueError(f"it does not give each class its fields, as in {_EXAMPLE}")
    for name, fields in classes.items():
        if not _CLASS_NAME.fullmatch(name) or not ObjectType(name).is_own_class:
            raise ValueError(f"{name[:100]!r} is not the full name of one of your classes, such as com.example.Order")
        if _INNER_CLASS.search(name):
            raise ValueError(f"{name[:100]} {_WRITE_DOLLAR}")
        for field, text in fields.items():
            try:
                _check_field(text, classes)
            except ValueError as error:
                raise ValueError(f"the field {field[:100]!r} of {name[:100]} {error}") from None


def _check_field(text: Any, classes: OwnClasses) -> None:
    if type(text) is not str or len(text) > _MAX_TYPE_LENGTH or _read_type(text) is None:
        raise ValueError("needs a type as Java writes it, such as long, Date or List<com.example.Item>")
    if _INNER_CLASS.search(text):
        raise ValueError(_WRITE_DOLLAR)
    if _RAW_COLLECTION.search(text):
        raise ValueError("needs the type of its items, as in List<Long>")
    for name, _ in _NAME_WITH_BRACKETS.findall(_drop_wildcards(text)):
        is_own = name in classes or ("." in name and ObjectType(name).is_own_class)
        if name not in _FULL_NAMES and not is_own:
            raise ValueError(
                f"has the unknown type {name}. Give a class of your own with its package, "
                "or write Object to leave its class to a guess"
            )


def _drop_wildcards(text: str) -> str:
    return _WILDCARD.sub(lambda found: "" if found[1] else "Object", text)


@lru_cache(maxsize=4000)
def _read_type(text: str) -> ObjectType | None:
    """Read a type as Java's source has it."""
    binary_name = _NAME_WITH_BRACKETS.sub(_write_binary_name, _drop_wildcards(text)).strip()
    found = read_object_type(OBJECT + binary_name)
    is_readable = found is not ANY and not found.members and "[]" not in binary_name
    return found if is_readable and found.name else None


def _write_binary_name(found: re.Match[str]) -> str:
    name = _FULL_NAMES.get(found[1], found[1])
    brackets = "[" * found[2].count("[")
    return brackets + _PRIMITIVE_LETTERS.get(found[1], f"L{name};") if brackets else name


def find_field(owner: ObjectType, name: str, classes: OwnClasses) -> ObjectType | None:
    """Return the class of a property, or None if it is a field that nobody has declared."""
    if name in owner.members or not owner.is_own_class:
        return owner.find_item(name)
    fields = classes.get(owner.name)
    text = fields.get(name) if type(fields) is dict else None
    return _read_type(text) if type(text) is str else None


def check_absent(owner: ObjectType, name: str, classes: OwnClasses) -> None:
    """Raise `EvaluationError` unless Java has null for a property that the JSON lacks, or its class is not declared."""
    fields = classes.get(owner.name)
    if type(fields) is not dict:
        return
    lack = f"the JSON of {owner.name[:100]} has no {name[:100]!r}"
    if name not in fields:
        raise EvaluationError(
            f"{lack}. Use the name that the JSON has. If the application leaves the field out, declare it in "
            f"{VARIABLE_NAME} with its Java type"
        )
    if _is_primitive(fields[name]):
        raise EvaluationError(f"{lack}, and only the class knows that field's initial value. Add it to the variable")


def is_quoted_number(value: Any, field: ObjectType) -> bool:
    """Jackson also reads a number from a text, which applications write so that JavaScript does not round it."""
    return type(value) is str and field.name in _NUMBER_CLASSES and _NUMBER.fullmatch(value) is not None


def refuse_field(owner: ObjectType, name: str, field: ObjectType) -> EvaluationError:
    """Return the error for a field whose JSON does not fit its declaration."""
    return EvaluationError(
        f"{VARIABLE_NAME} declares the field {name[:100]!r} of {owner.name[:100]} as a {field.name}, but its JSON is "
        "none. If the application writes it in a format of its own, declare it as String"
    )


def describe_classes(classes: OwnClasses) -> dict[str, dict[str, str]]:
    """Return the declarations with the names that an `objectTypeName` has. A primitive type keeps its own name."""
    described: dict[str, dict[str, str]] = {}
    for class_name, fields in classes.items():
        if type(fields) is not dict:
            continue
        described[class_name] = {}
        for name, text in fields.items():
            if found := find_field(ObjectType(class_name), name, classes):
                described[class_name][name] = text.strip() if _is_primitive(text) else found.write()
    return described


def _is_primitive(text: Any) -> bool:
    return str(text).strip() in _PRIMITIVE_LETTERS


def list_undeclared(value: Any, known: ObjectType, classes: OwnClasses) -> Iterator[tuple[str, str]]:
    """Yield the class and the name of each field in decoded JSON that needs a declaration and has none.

    The name is "" for a class that is not declared at all.
    """
    if not known.has_own_class:
        return
    if type(value) is list:
        for position, item in enumerate(value):
            yield from list_undeclared(item, known.find_item(position), classes)
    if type(value) is dict:
        if known.is_own_class and known.name not in classes:
            yield known.name, ""
        for name, item in value.items():
            if field := find_field(known, name, classes):
                yield from list_undeclared(item, field, classes)
            elif not is_evident(item):
                yield known.name, name


def is_exact(field: ObjectType) -> bool:
    """Return whether a declared type leaves nothing to a guess. `Object` stands for any class that is unknown."""
    return field.name != ANY.name and not field.has_guesses and all(map(is_exact, field.parts))


def is_evident(value: Any) -> bool:
    """Return whether a field needs no declaration. A text without digits is no Date, UUID or number."""
    return value is None or type(value) is bool or (type(value) is str and not _DIGIT.search(value))
