"""Checks a submission against its form's rules, for the fields that the person has seen.

An expression may depend on what only the browser knows: its clock, or an entry in a field that was hidden afterwards.
Such an expression refuses nothing, because the person could not correct the form.
"""

from __future__ import annotations

import re
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.feel import Context, EvaluationError, Expression, decode_json, encode_json
from flowplane_engine.languages.forms.field_rules import (
    LIST_FIELDS,
    TEXT_FIELDS,
    check_type,
    check_value,
    is_empty,
    read_number,
)
from flowplane_engine.languages.forms.merging import NotInForm
from flowplane_engine.languages.forms.results import WITHOUT_VALUE, FormFields
from flowplane_engine.languages.variable_json import merge

if TYPE_CHECKING:
    from collections.abc import Iterator

_UNKNOWN: Final = object()
_MAX_PROBLEMS: Final = 5
_COMPUTED_RULES: Final = ("min", "max", "minLength", "maxLength")
_CHOICE_FIELDS: Final = ("select", "radio", *LIST_FIELDS)
_EMPTY_VALUES: Final[dict[str, object]] = {
    "checkbox": False,
    "textfield": "",
    "textarea": "",
    "checklist": [],
    "taglist": [],
}


@dataclass(frozen=True)
class _Place:
    """Where a component is. `given` is the submission's part for it, and `names` has `this`, `parent` and `i`."""

    holder: dict[str, Any]
    given: Any
    names: dict[str, Any]
    path: tuple[str | int, ...] = ()
    conditions: tuple[tuple[str, dict[str, Any]], ...] = ()
    is_read_only: bool = False


def check_submission(schema: str, variables: bytes, submission: bytes, now_ms: int) -> None:
    """Raise `NotInForm` if the form, with these variables and these changed fields, could not be submitted."""
    fields = FormFields(schema)
    stored = fields.select_used(variables)
    result = merge(stored, fields.merge(stored, submission))
    try:
        check = _FormCheck(decode_json(schema.encode()), decode_json(result), decode_json(submission), now_ms)
    except (EvaluationError, RecursionError) as error:
        raise NotInForm(f"The form's rules cannot be checked: {error}.") from None
    if problems := check.list_problems():
        raise NotInForm(" ".join(problems))


class _FormCheck:
    def __init__(self, form: Any, data: dict[str, Any], given: dict[str, Any], now_ms: int) -> None:
        self._data = data
        self._context = Context({}, now_ms)
        self._expressions: dict[str, Expression] = {}
        # In the browser, `is defined` is also true for null.
        self._unknown_names = {"now", "today", "defined"}
        self._fields = list(_list_fields(form, _Place(data, given, {"this": data, "parent": None, "i": []})))
        self._computed = {place.path for field, place in self._fields if field.get("type") == "expression"}
        # A default that was not submitted is not stored either.
        self._unset = {place.path for _, place in self._fields if place.path[-1] not in place.holder}
        for field, place in self._fields:
            _initialize(field, place)

    def list_problems(self) -> list[str]:
        self._unknown_names |= {str(place.path[-1]) for field, place in self._fields if self._is_unsuited(field, place)}
        hidden = [place for _, place in self._fields if place.given is _UNKNOWN and not self._is_shown(place)]
        self._unknown_names |= {str(place.path[-1]) for place in hidden}
        editable = [
            (field, place, self._is_shown(place))
            for field, place in self._fields
            if not field.get("disabled") and (not place.is_read_only or place.path in self._computed)
        ]
        shown_paths = {place.path for _, place, is_shown in editable if is_shown}
        problems: dict[tuple[str | int, ...], str] = {}
        accepted = set()
        for field, place, is_shown in editable:
            # A value for a path whose fields are all hidden has to suit one of them.
            if not is_shown and (place.given is _UNKNOWN or place.path in shown_paths):
                continue
            if problem := next(self._check(field, place), ""):
                problems[place.path] = f"The field {_name(field, place)} {problem}."
            elif not is_shown:
                accepted.add(place.path)
            if is_shown and len(problems.keys() & shown_paths) >= _MAX_PROBLEMS:
                break
        return [text for path, text in problems.items() if path not in accepted][:_MAX_PROBLEMS]

    def _is_shown(self, place: _Place) -> bool:
        results = (self._evaluate(text, names) for text, names in place.conditions)
        # form-js runs a condition as a unary test of null, so `amount < 10` hides while the amount is empty.
        return not any(it is True or it is None or it is _UNKNOWN for it in results)

    def _is_unsuited(self, field: dict[str, Any], place: _Place) -> bool:
        """form-js may empty a stored value that its field cannot show, and does not submit that as a change."""
        value = place.holder.get(str(place.path[-1]))
        if place.given is not _UNKNOWN or is_empty(value):
            return False
        if any(check_type(field, value, self._context.now_ms)):
            return True
        return field.get("type") in _CHOICE_FIELDS and not self._is_offered(field, replace(place, given=value))

    def _check(self, field: dict[str, Any], place: _Place) -> Iterator[str]:
        is_entered = place.given not in (_UNKNOWN, None, field.get("defaultValue"))
        if is_entered and place.path not in self._computed:
            yield from check_type(field, place.given, self._context.now_ms)
            if field.get("type") in _CHOICE_FIELDS and not self._is_offered(field, place):
                yield "must be one of its options"
        rules = _as_object(field.get("validate"))
        computed = {name: self._evaluate(rules.get(name), place.names) for name in _COMPUTED_RULES}
        value = None if place.path in self._unset else place.holder[str(place.path[-1])]
        yield from check_value(field, rules | computed, value)

    def _is_offered(self, field: dict[str, Any], place: _Place) -> bool:
        if field.get("valuesExpression"):
            options = self._evaluate(field["valuesExpression"], place.names)
        elif field.get("valuesKey"):
            options = self._data.get(str(field["valuesKey"]))
        else:
            options = field.get("values")
        if not isinstance(options, list):
            return True
        # The browser gets a computed date as its text.
        offered = [_as_object(it).get("value", it) for it in decode_json(encode_json(options))]
        chosen = place.given if field["type"] in LIST_FIELDS else [place.given]
        return all(it in offered for it in chosen)

    def _evaluate(self, text: object, names: dict[str, Any]) -> object:
        if not isinstance(text, str) or not text.startswith("="):
            return text
        if self._unknown_names.intersection(re.findall(r"\w+", re.sub(r'"[^"]*"', " ", text))):
            return _UNKNOWN
        if text not in self._expressions:
            self._expressions[text] = Expression(text, is_cached=False)
        self._context.variables = _add_names(self._data, names)
        try:
            return self._expressions[text].evaluate(self._context)
        except EvaluationError:
            return _UNKNOWN


def _list_fields(component: Any, place: _Place) -> Iterator[tuple[dict[str, Any], _Place]]:
    """Yield each field that has a value, once for each row that it is in."""
    if not isinstance(component, dict) or component.get("type") in WITHOUT_VALUE:
        return
    if hide := _as_object(component.get("conditional")).get("hide"):
        place = replace(place, conditions=(*place.conditions, (hide, place.names)))
    if component.get("readonly") is True:
        place = replace(place, is_read_only=True)
    children = component.get("components")
    path = component.get("path" if isinstance(children, list) else "key")
    names = path.split(".") if path and isinstance(path, str) else []
    for name in names[:-1]:
        place = _enter_object(place, name)
    if isinstance(children, list):
        for inner in _enter_container(component, place, names[-1]) if names else [place]:
            for child in children:
                yield from _list_fields(child, inner)
    elif names:
        yield component, _select(place, names[-1])


def _select(place: _Place, name: str) -> _Place:
    return replace(place, given=_as_object(place.given).get(name, _UNKNOWN), path=(*place.path, name))


def _enter_object(place: _Place, name: str) -> _Place:
    place.holder[name] = _as_object(place.holder.get(name))
    return replace(_select(place, name), holder=place.holder[name])


def _enter_container(component: dict[str, Any], place: _Place, name: str) -> Iterator[_Place]:
    """Yield the inside of a group, or each row of a list."""
    if component.get("type") != "dynamiclist" or not component.get("isRepeating"):
        yield _enter_object(place, name)
        return
    rows = place.holder.get(name)
    if not isinstance(rows, list):
        rows = [{}] if component.get("defaultRepetitions", 1) else []
    place.holder[name] = [_as_object(it) for it in rows]
    place = _select(place, name)
    given = dict(enumerate(place.given, 1)) if isinstance(place.given, list) else {}
    parent = _add_names(place.names["this"], place.names)
    for number, row in enumerate(place.holder[name], 1):
        names = {"this": row, "parent": parent, "i": [*place.names["i"], number]}
        yield replace(place, holder=row, given=given.get(number), names=names, path=(*place.path, number))


def _initialize(field: dict[str, Any], place: _Place) -> None:
    """Give a field that was not submitted the value that form-js begins with, because expressions read it."""
    if place.given is not _UNKNOWN:
        return
    name = str(place.path[-1])
    kind = str(field.get("type"))
    value = place.holder.get(name, field.get("defaultValue"))
    if kind == "checkbox":
        value = value is True
    elif is_empty(value):
        value = deepcopy(_EMPTY_VALUES.get(kind))
    elif kind == "number" and not field.get("serializeToString"):
        value = read_number(value)
    elif kind in TEXT_FIELDS and read_number(value) is not None:
        value = str(value)
    place.holder[name] = value


def _add_names(data: dict[str, Any], names: dict[str, Any]) -> dict[str, Any]:
    """A variable hides `this`, but never `_this_`."""
    return names | data | {f"_{name}_": value for name, value in names.items()}


def _as_object(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _name(field: dict[str, Any], place: _Place) -> str:
    label = str(field.get("label") or field.get("dateLabel") or field.get("timeLabel") or "")
    if not label or label.startswith("=") or "{{" in label:
        label = field["key"]
    rows = place.names["i"]
    return f"“{label[:100]}” in row {rows[-1]}" if rows else f"“{label[:100]}”"
