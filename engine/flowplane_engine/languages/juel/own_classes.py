"""The fields of an application's own classes, which its team declares in a cluster variable.

The engine cannot load such a class, and its JSON does not tell a Long from an Integer, or a Date from a number.
`juel.guesses` has the rules for the fields that nobody has declared.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, ObjectType
from flowplane_engine.languages.juel.source_types import is_primitive, read_type

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

VARIABLE_NAME: Final = "JAVA_CLASSES"
# The declarations of each class's fields, as a team has written them. An earlier release may have stored any value.
type OwnClasses = Mapping[str, Any]
NO_CLASSES: Final[OwnClasses] = {}
ADD_INITIAL: Final = (
    "Camunda 7 gives such a field its initial value. "
    f'Declare that value in the cluster variable {VARIABLE_NAME}, as in "Date = null" or "int = 0"'
)

_NUMBER_CLASSES: Final = frozenset(
    CLASSES[name] for name in ("Short", "Integer", "Long", "Float", "Double", "BigInteger", "BigDecimal")
)
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]{0,99})(\.[0-9]{1,100})?")
_DIGIT: Final = re.compile(r"\d")


def find_classes(platform: Mapping[str, Any] | None) -> OwnClasses:
    """Return the declarations among a cluster's variables."""
    declared = platform["vars"]["env"].get(VARIABLE_NAME) if platform else None
    return declared if type(declared) is dict else NO_CLASSES


def split_declaration(text: str) -> tuple[str, bytes | None]:
    """Return the type and the JSON of the initial value in a text such as `int = 0`."""
    type_text, sign, initial = text.partition("=")
    return type_text.strip(), initial.strip().encode() if sign else None


def _find_fields(owner: ObjectType, classes: OwnClasses) -> Mapping[str, Any]:
    fields = classes.get(owner.name)
    return fields if type(fields) is dict else {}


def find_field(owner: ObjectType, name: str, classes: OwnClasses) -> ObjectType | None:
    """Return the class of a property, or None if it is a field that nobody has declared."""
    if name in owner.members or not owner.is_own_class:
        return owner.find_item(name)
    text = _find_fields(owner, classes).get(name)
    return read_type(split_declaration(text)[0]) if type(text) is str else None


def find_initial(owner: ObjectType, name: str, classes: OwnClasses) -> bytes | None:
    """Return the JSON that a field has if an object's JSON lacks it, or None if its declaration does not say."""
    text = _find_fields(owner, classes).get(name)
    initial = split_declaration(text)[1] if type(text) is str else None
    return initial if initial and _is_json(initial) else None


def find_zero(owner: ObjectType, name: str, classes: OwnClasses) -> bytes | None:
    """Return the JSON that Jackson gives a primitive field for null, or None for any other field."""
    type_text = split_declaration(str(_find_fields(owner, classes).get(name)))[0]
    if not is_primitive(type_text):
        return None
    return b"false" if type_text == "boolean" else b"0"


@lru_cache(maxsize=4000)
def _is_json(text: bytes) -> bool:
    try:
        msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        return False
    return True


def list_absent(value: Mapping[str, Any], owner: ObjectType, classes: OwnClasses) -> dict[str, bytes | None]:
    """Return the declared fields that an object's JSON lacks, each with what `find_initial` returns."""
    return {name: find_initial(owner, name, classes) for name in _find_fields(owner, classes) if name not in value}


def check_absent(owner: ObjectType, name: str, classes: OwnClasses) -> None:
    """Raise `EvaluationError` for a property that an object lacks, unless the cluster declares no class."""
    if classes:
        raise EvaluationError(
            f"the JSON of {owner.name[:100]} has no {name[:100]!r}. Use the name that the JSON has. If the application "
            f'leaves the field out, declare it in {VARIABLE_NAME} with its initial value, as in "Date = null"'
        )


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
        owner = ObjectType(class_name)
        described[class_name] = {}
        for name, text in fields.items():
            if found := find_field(owner, name, classes):
                type_text = split_declaration(str(text))[0]
                written = type_text if is_primitive(type_text) else found.write()
                initial = find_initial(owner, name, classes)
                described[class_name][name] = f"{written} = {initial.decode()}" if initial else written
    return described


def list_objects(value: Any, known: ObjectType, classes: OwnClasses) -> Iterator[tuple[dict[str, Any], ObjectType]]:
    """Yield each object in decoded JSON that is known to have an application's class, with that class."""
    if not known.has_own_class:
        return
    if type(value) is list:
        for position, item in enumerate(value):
            yield from list_objects(item, known.find_item(position), classes)
    if type(value) is dict:
        if known.is_own_class:
            yield value, known
        for name, item in value.items():
            if type(item) in (list, dict) and (field := find_field(known, name, classes)):
                yield from list_objects(item, field, classes)


def is_exact(field: ObjectType) -> bool:
    """Return whether a declared type leaves nothing to a guess. `Object` stands for any class that is unknown."""
    return field.name != ANY.name and not field.has_guesses and all(map(is_exact, field.parts))


def is_evident(value: Any) -> bool:
    """Return whether a field needs no declaration. A text without digits is no Date, UUID or number."""
    return value is None or type(value) is bool or (type(value) is str and not _DIGIT.search(value))
