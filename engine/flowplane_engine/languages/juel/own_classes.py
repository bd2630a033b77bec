"""The fields of an application's own classes, which its team declares in a cluster variable.

The engine cannot load such a class, and its JSON does not tell a Long from an Integer, or a Date from a number.
`juel.guesses` has the rules for a cluster without that variable, and for a field that is declared as `Object`.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.object_types import ANY, CLASSES, ObjectType
from flowplane_engine.languages.juel.source_types import is_primitive, read_type

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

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


def are_declared(classes: OwnClasses) -> bool:
    """Return whether the cluster has the variable. Until then, an object is a map, as in the engine 1.9.0."""
    return classes is not NO_CLASSES


def split_declaration(text: str) -> tuple[str, bytes | None]:
    """Return the type and the JSON of the initial value in a text such as `int = 0`."""
    type_text, sign, initial = text.partition("=")
    return type_text.strip(), initial.strip().encode() if sign else None


def _find_fields(owner: ObjectType, classes: OwnClasses) -> Mapping[str, Any]:
    fields = classes.get(owner.name)
    return fields if type(fields) is dict else {}


class Declaration(NamedTuple):
    """What a team has declared about a field.

    Attributes:
        type_text: its type as Java's source has it.
        initial: its JSON if an object's JSON lacks it, or None if the declaration does not say.
    """

    type_text: str
    initial: bytes | None

    @property
    def zero(self) -> bytes | None:
        """The JSON that Jackson gives a primitive field for null, or None for any other field."""
        if not is_primitive(self.type_text):
            return None
        return b"false" if self.type_text == "boolean" else b"0"


@lru_cache(maxsize=4000)
def _read_declaration(text: str) -> Declaration:
    type_text, initial = split_declaration(text)
    try:
        msgspec.json.decode(initial or b"")
    except msgspec.DecodeError, RecursionError:
        return Declaration(type_text, None)
    return Declaration(type_text, initial)


def find_declaration(owner: ObjectType, name: str, classes: OwnClasses) -> Declaration | None:
    """Return the declaration of a field, if it has one."""
    text = _find_fields(owner, classes).get(name)
    return _read_declaration(text) if type(text) is str else None


def find_field(owner: ObjectType, name: str, classes: OwnClasses) -> ObjectType | None:
    """Return the class of a property, or None if it is a field that nobody has declared."""
    if name in owner.members or not owner.is_own_class:
        return owner.find_item(name)
    declaration = find_declaration(owner, name, classes)
    return read_type(declaration.type_text) if declaration else None


def list_absent(value: Mapping[str, Any], owner: ObjectType, classes: OwnClasses) -> dict[str, bytes | None]:
    """Return the declared fields that an object's JSON lacks, each with its initial value if it has one."""
    absent = (name for name in _find_fields(owner, classes) if name not in value)
    return {name: found.initial for name in absent if (found := find_declaration(owner, name, classes))}


def is_no_property(owner: ObjectType, name: str, classes: OwnClasses) -> bool:
    """Return whether the declaration null says that a class has neither a field nor a getter of this name."""
    return _find_fields(owner, classes).get(name, "") is None


def check_absent(owner: ObjectType, name: str, classes: OwnClasses, advice: str = "") -> None:
    """Raise `EvaluationError` for a property that an object lacks, unless the cluster declares nothing."""
    if are_declared(classes):
        raise EvaluationError(
            f"the JSON of {owner.name[:100]} has no {name[:100]!r}. If a getter computes it, change the model. If it "
            f'is a field that the JSON leaves out, declare its initial value in {VARIABLE_NAME}, as in "Date = null"'
            f"{advice}"
        )


def check_not_copied(origins: Iterable[str], name: str, classes: OwnClasses) -> None:
    """Raise `EvaluationError` for a key that the copy of an object lacks, unless its class has no such property."""
    for origin in origins if are_declared(classes) else ():
        if not is_no_property(ObjectType(origin), name, classes):
            raise EvaluationError(
                f"a decision has made this map, or another in its list, from an object of {origin[:100]}, and it has "
                f"no {name[:100]!r}. If that is a field, declare its initial value in {VARIABLE_NAME}, and evaluate "
                "the decision again or add the entry to the variable. If the class has no such field, "
                f'declare "{name[:100]}": null'
            )


def list_undeclared(fields: Mapping[str, Any], owner: ObjectType, classes: OwnClasses, *, is_whole: bool) -> list[str]:
    """Return those of an object's fields that need a declaration, and have none.

    An object that is used as a whole needs all. Only its declaration shows which fields an older JSON lacks.
    """
    needed = (name for name, value in fields.items() if is_whole or not is_evident(value))
    return [name for name in needed if not find_field(owner, name, classes)]


def check_declared(fields: Mapping[str, Any], owner: ObjectType, classes: OwnClasses, *, is_whole: bool) -> None:
    """Raise `EvaluationError` for what `list_undeclared` finds, unless the cluster declares nothing."""
    if not are_declared(classes):
        return
    names = list_undeclared(fields, owner, classes, is_whole=is_whole)
    subject = f"{owner.name[:100]} in the cluster variable {VARIABLE_NAME}"
    if is_whole and (names or owner.name not in classes):
        found = f" These have no declaration: {', '.join(names)[:600]}" if names else ""
        raise EvaluationError(
            f"a decision needs all fields of its objects, so declare those of {subject}, "
            f"with the initial values of any that a JSON may leave out.{found}".removesuffix(".")
        )
    if names:
        raise EvaluationError(
            f"JSON does not tell the Java type of a field, so declare {names[0][:100]!r} of {subject}"
        )


def check_method(owner: ObjectType, method: str, classes: OwnClasses) -> None:
    """Raise `EvaluationError` where Java calls a method of an own class, unless the cluster declares nothing."""
    if owner.is_own_class and are_declared(classes):
        raise EvaluationError(
            f"Camunda 7 calls {method}() of {owner.name[:100]} here, and {VARIABLE_NAME} declares no methods. "
            "Use the object's fields instead, such as its id"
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


def describe_classes(classes: OwnClasses) -> dict[str, dict[str, str | None]]:
    """Return the declarations with the names that an `objectTypeName` has. A primitive type keeps its own name."""
    described: dict[str, dict[str, str | None]] = {}
    for class_name, fields in classes.items():
        if type(fields) is not dict:
            continue
        owner = ObjectType(class_name)
        described[class_name] = {name: None for name in fields if is_no_property(owner, name, classes)}
        for name in fields:
            declaration = find_declaration(owner, name, classes)
            if declaration and (found := read_type(declaration.type_text)):
                written = declaration.type_text if is_primitive(declaration.type_text) else found.write()
                initial = declaration.initial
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
