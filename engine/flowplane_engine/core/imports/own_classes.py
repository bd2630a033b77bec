"""Refuses an instance whose model may read a field of an application's own class, unless that field is declared."""

from __future__ import annotations

import re
from collections import defaultdict
from contextlib import suppress
from functools import cache, lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.imports.documents import CannotMove
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.juel.object_types import read_object_type
from flowplane_engine.languages.juel.own_classes import (
    ADD_INITIAL,
    VARIABLE_NAME,
    OwnClasses,
    list_absent,
    list_objects,
    list_undeclared,
)
from flowplane_engine.languages.variable_json import split
from flowplane_engine.languages.variable_types import detach_types

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.juel.object_types import ObjectType

_MAX_NAMES: Final = 40
_WORD: Final = re.compile(r"\w+")
_OWN_PROPERTY: Final = re.compile(r"\b(?:execution|task|externalTask)\.\w+")
_COMPUTED_NAME: Final = re.compile(r"[\w)\]]\[\s*[^\s\d'\"]")


def require_declared_fields(scope: ElementInstance, variables: bytes, classes: OwnClasses) -> None:
    """Check the variables of one scope, whose types are attached. Raises `CannotMove`."""
    may_read = cache(partial(_may_read, scope))
    has_decision = cache(lambda: any(it and it.decision for it in scope.element.process.elements))
    undeclared: defaultdict[str, set[str]] = defaultdict(set)
    absent: defaultdict[str, set[str]] = defaultdict(set)
    for variable, value, owner in _list_objects(variables, classes):
        # Without declarations, a property that the JSON lacks would be null, so each class in use needs one.
        if owner.name not in classes and may_read(variable):
            undeclared.setdefault(owner.name, set())
        for name in filter(may_read, list_undeclared(value, owner, classes, is_whole=has_decision())):
            undeclared[owner.name].add(name[:100])
        for name, initial in list_absent(value, owner, classes).items():
            if not initial and may_read(variable):
                absent[owner.name].add(name[:100])
    if undeclared:
        raise CannotMove(
            f"Its model may read {_describe(undeclared)}, and JSON does not tell the Java type of a field. "
            f"Declare these classes and fields in the cluster variable {VARIABLE_NAME}, "
            'as in {"com.example.Order": {"id": "Long", "due": "Date"}}. A class without a named field needs only {}.'
        )
    if absent:
        raise CannotMove(f"The JSON of its variables lacks {_describe(absent)}. {ADD_INITIAL}.")


def _list_objects(variables: bytes, classes: OwnClasses) -> Iterator[tuple[str, dict[str, Any], ObjectType]]:
    """Yield the objects of an application's classes, each with the name of its variable."""
    values, types = detach_types(variables)
    for name, stored_type in (types or {}).items():
        known = read_object_type(stored_type)
        if not known.has_own_class:
            continue
        # No expression can read such a value either.
        with suppress(msgspec.DecodeError, RecursionError):
            for value, owner in list_objects(msgspec.json.decode(split(values)[name]), known, classes):
                yield name, value, owner


def _describe(fields_by_class: Mapping[str, set[str]]) -> str:
    parts = []
    for class_name, fields in sorted(fields_by_class.items()):
        names = _join(sorted(fields), ", ") or "the properties"
        parts.append(f"{names} of {class_name[:200]}")
    return _join(parts, "; ")


def _join(names: list[str], separator: str) -> str:
    more = f" and {len(names) - _MAX_NAMES:,} more" if len(names) > _MAX_NAMES else ""
    return separator.join(names[:_MAX_NAMES]) + more


def _may_read(scope: ElementInstance, field: str) -> bool:
    process = scope.element.process
    if scope.process_instance is not scope.root or any(map(_passes_variables, filter(None, process.elements))):
        return True
    names = _list_names(process.xml)
    return names is None or not names.isdisjoint(prefix + field.lower() for prefix in ("", "get", "is"))


@lru_cache(maxsize=8)
def _list_names(xml: bytes) -> frozenset[str] | None:
    """Return the words of a file's expressions and scripts in lower case, or None if they compute a property's name."""
    texts = []
    for element in document.parse_xml(xml).iter("{*}*"):
        for text in (document.text(element), *element.attrib.values()):
            if "${" in text or "#{" in text or document.kind(element) == "script":
                texts.append(_OWN_PROPERTY.sub("", text))
    code = " ".join(texts).lower()
    return None if _COMPUTED_NAME.search(code) else frozenset(_WORD.findall(code))


def _passes_variables(element: Element) -> bool:
    return element.decision is not None or bool(element.camunda7 and element.camunda7.passed)
