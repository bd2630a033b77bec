"""Reads variables as people type them. They stay JSON text, so no number loses a digit."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, NoReturn

from django import forms
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from tenants.typed_numbers import is_misread, refuse_misread_fraction

CODE_INPUT = {"class": "mono", "autocomplete": "off", "autocapitalize": "off", "spellcheck": "false"}
_HINT = 'One on each line, such as amount = 42.5, city = Bonn or zip = "10115", or a JSON object.'
_QUOTED = r"""(?:(?<!\\)"(?:[^"\\\n]|\\.)*+"|'[^'\n]*'|[“„][^“„”\n]*[“”]|‘[^‘’\n]*’)"""
_NAME = r"[^\W\d]\w*"
_ENTRY = re.compile(rf"\s*({_QUOTED}|[\w$-]+(?: [\w$-]+)*)[ \t]*(?:=|:(?!//))[^\S\n]*")
_TOKEN = re.compile(rf"({_QUOTED})|\b({_NAME})(\s*:)?|,(?=\s*[]}}])")
_NESTING = re.compile(rf"{_QUOTED}|[][{{}}\n]")
_SPACE = re.compile(r"\s+")
_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?")
_LOCAL_NUMBER = re.compile(r"[\u2212\u2013][\d.,]+|-?(\d*,\d+|\.\d+|\d{1,3}([.,'’\s]\d{3})+([.,]\d+)?)")
_SECOND_ENTRY = re.compile(rf"^=|[,;]$|[,;\s]{_NAME}\s*=|[,;] ?{_NAME}: ")
_CONSTANTS = {"true": "true", "false": "false", "null": "null"}


class _VariablesInput(forms.Textarea):
    """Tells the next request which names the page has suggested. Only their lines may stay empty."""

    suggested: Sequence[str] = ()

    def render(self, name: str, *arguments: Any, **options: Any) -> SafeString:
        names = ((name, json.dumps(it)) for it in self.suggested)
        hidden = format_html_join("", '<input type="hidden" name="{}_suggested" value="{}">', names)
        return format_html("{}{}", super().render(name, *arguments, **options), hidden)

    def value_from_datadict(self, data: Any, files: Any, name: str) -> Any:
        if hasattr(data, "getlist") and not self.suggested:
            with suppress(ValueError, RecursionError):
                self.suggested = [str(json.loads(it)) for it in data.getlist(f"{name}_suggested")]
        return super().value_from_datadict(data, files, name)


class VariablesField(forms.CharField):
    """Its value is the JSON text of an object."""

    def __init__(self) -> None:
        super().__init__(required=False, help_text=_HINT, widget=_VariablesInput({**CODE_INPUT, "rows": 7}))

    def clean(self, value: Any) -> str:
        return read_variables(super().clean(value), self.widget.suggested)

    def suggest(self, names: Sequence[str]) -> None:
        """Begin with a line for each name."""
        if names:
            self.widget.suggested = names
            self.initial = "".join(f"{_write_name(name)} = \n" for name in names)
            self.help_text = f"{_HINT} The model reads the suggested names. One that gets no value is left out."


def read_variables(text: str, suggested: Sequence[str] = ()) -> str:
    """Return the JSON text of an object. What could mean two things raises `ValidationError`."""
    text = text.replace("\r\n", "\n").lstrip("\ufeff").strip()
    if text.startswith("{"):
        return _read_json(text, "The variables")
    entries = [(name, value) for name, value in _split(text) if value or name not in suggested]
    members = ",".join(f"{json.dumps(name)}:{_read_value(name, value)}" for name, value in entries)
    return _read_json(f"{{{members}}}", "The variables")


def write_variables(document: str) -> str:
    """Return a JSON object with a line for each member, which `read_variables` reads back exactly."""
    decoder, between, texts, end = json.JSONDecoder(parse_int=str), re.compile(r"\s*[{,:]\s*(?=[^\s}])"), [], 0
    while found := between.match(document, end):
        end = decoder.raw_decode(document, found.end())[1]
        texts.append(document[found.end() : end])
    pairs = [(_write_name(json.loads(name)), value) for name, value in zip(texts[::2], texts[1::2], strict=True)]
    # On a line, 1e5 is a text, like other ids.
    if any(value[0] in "-0123456789" and not _NUMBER.fullmatch(value) for _, value in pairs):
        return document
    if any(is_misread(value, as_fraction=True) for _, value in pairs):
        return document
    return "".join(f"{name} = {value}\n" for name, value in pairs)


def refuse_ambiguous_json(text: str) -> None:
    """Raise `ValidationError` if a field's one JSON value could mean two things. The caller checks its syntax."""
    refuse_misread_fraction(text)
    # The usual advice, to add quotes, would turn this number into a text.
    if _LOCAL_NUMBER.fullmatch(text) and not _NUMBER.fullmatch(text):
        _refuse("Write the number like 1234.5, or put a text in double quotes.")
    with suppress(json.JSONDecodeError, RecursionError):
        json.loads(text, parse_int=str, object_pairs_hook=_refuse_repeats)


def _write_name(name: str) -> str:
    return name if re.fullmatch(_NAME, name) else json.dumps(name)


def _split(text: str) -> Iterator[tuple[str, str]]:
    text, end = f"{text}\n", 0
    while end < len(text) - 1:
        if (entry := _ENTRY.match(text, end)) is None:
            line = text[end:].strip().partition("\n")[0]
            _refuse(f'Write “{line[:60]}” as name = value. An object’s fields go into braces: order = {{"id": 7}}.')
        name, start = entry[1], entry.end()
        # As in YAML. Its members would become variables of their own.
        if text[start] == "\n" and _measure_indent(text, start) > _measure_indent(text, end):
            _refuse(
                f'Begin the value of “{name[:60]}” on its line. An object’s fields go into braces: order = {{"id": 7}}.'
            )
        end = _find_end(text, start) if text[start] in "[{" else text.index("\n", start)
        yield json.loads(_read_json(name, "A name")) if re.match(_QUOTED, name) else name, text[start:end].strip()


def _measure_indent(text: str, start: int) -> int:
    """Return that of the next line with any text."""
    found = _SPACE.match(text, start)
    return len(found[0].rpartition("\n")[2]) if found else 0


def _find_end(text: str, start: int) -> int:
    """A list or an object may take several lines."""
    depth = 0
    for found in _NESTING.finditer(text, start):
        depth += (found[0] in ("[", "{")) - (found[0] in ("]", "}"))
        if found[0] == "\n" and depth <= 0:
            return found.start()
    return len(text)


def _read_value(name: str, text: str) -> str:
    if not text:
        _refuse(f'“{name[:60]}” has no value. Write "" for an empty text, or null, or remove its line.')
    if text[0] in "[{\"'“„‘":
        return _read_json(text, f"The value of “{name}”")
    if _NUMBER.fullmatch(text):
        refuse_misread_fraction(text)
        return text
    if _LOCAL_NUMBER.fullmatch(text):
        _refuse(f"Write the number in “{name}” like 1234.5, or put a text in quotes.")
    if _SECOND_ENTRY.search(text):
        _refuse(f"Give “{name}” a line of its own, with one = and no comma at the end, or put its text in quotes.")
    return _CONSTANTS.get(text.lower()) or json.dumps(text)


def _read_json(text: str, subject: str) -> str:
    """Also take what JavaScript, Python or a phone's keyboard make of JSON."""
    text = _TOKEN.sub(_respell, text)
    try:
        json.loads(text, parse_int=str, parse_constant=_refuse_constant, object_pairs_hook=_refuse_repeats)
    except json.JSONDecodeError as error:
        rest = text[error.pos :][:20].strip()
        _refuse(f"{subject} cannot be read at {f'“{rest}”' if rest else 'the end'}. Check quotes, commas and brackets.")
    except RecursionError:
        _refuse(f"{subject} cannot be nested so deeply.")
    return text


def _respell(found: re.Match[str]) -> str:
    quoted, word, colon = found.groups("")
    if "\\" in quoted and quoted[0] != '"':
        _refuse(f"Put {quoted[:60]} in straight double quotes. There, \\n is a new line and \\\\ a backslash.")
    if quoted:
        return quoted if quoted[0] == '"' else json.dumps(quoted[1:-1])
    return f'"{word}":' if colon else "null" if word == "None" else _CONSTANTS.get(word.lower(), word)


def _refuse_repeats(members: list[tuple[str, Any]]) -> None:
    seen = set()
    for name, _ in members:
        if name in seen:
            _refuse(f"“{name[:60]}” is given twice. Remove one.")
        seen.add(name)


def _refuse_constant(text: str) -> NoReturn:
    _refuse(f"A variable cannot be {text}.")


def _refuse(sentence: str) -> NoReturn:
    # A lone surrogate is valid in JSON, but not in a page.
    raise forms.ValidationError(sentence.encode(errors="backslashreplace").decode())
