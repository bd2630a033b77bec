"""Keeps the console and the operator site from reading a number otherwise than the person's locale does.

Most spellings have one meaning. `1.500` and `1,500` have two, so the browser's language has to agree with the field.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from babel import Locale, UnknownLocaleError
from babel.numbers import get_decimal_symbol
from django import forms
from django.http import HttpRequest, HttpResponse

_LANGUAGES: ContextVar[str] = ContextVar("languages", default="")
_FIRST_LANGUAGE = re.compile(r"([a-z]{2,3})(?:-[a-z]{4})?(?:-(?:[a-z]{2}|[0-9]{3}))?\b", re.IGNORECASE)
_AMBIGUOUS = re.compile(r"([+-]?[1-9][0-9]{0,2})([.,])([0-9]{3})")
_GROUPED = re.compile(r"[+-]?[1-9][0-9]{0,2}([\s.,'’_])[0-9]{3}(?:\1[0-9]{3})*")


class NumberLocaleMiddleware:
    """Tells form fields, which do not get the request, the browser's languages."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        """Handle a request with its languages."""
        token = _LANGUAGES.set(request.headers.get("Accept-Language", ""))
        try:
            return self._get_response(request)
        finally:
            _LANGUAGES.reset(token)


class WholeNumberField(forms.IntegerField):
    """Reads groups of thousands. Django reads 2.000 as 2, and a browser's number input makes 15 of a typed 1,5."""

    widget = forms.TextInput(attrs={"inputmode": "numeric", "autocomplete": "off"})

    def to_python(self, value: Any) -> int | None:
        """Parse the number."""
        if isinstance(value, str) and (found := _GROUPED.fullmatch(value.strip())):
            if is_misread(found[0], as_fraction=False):
                raise forms.ValidationError("Enter a whole number, without a decimal separator.")
            value = found[0].replace(found[1], "")
        return super().to_python(value)


def is_misread(text: str, *, as_fraction: bool) -> bool:
    """Return whether a field that reads this text as a fraction, or else as thousands, contradicts the locale."""
    if not (found := _AMBIGUOUS.fullmatch(text.strip())) or not (point := _find_decimal_symbol()):
        return False
    return (found[2] == point) != as_fraction


def describe_misread_fraction(text: str) -> str:
    """Return why a text that the person's locale reads as thousands is not taken as a fraction, or ""."""
    if not is_misread(text, as_fraction=True):
        return ""
    whole, fraction = re.split("[.,]", text.strip())
    # A fourth digit shows that these are no thousands.
    clear = fraction[:2] if fraction.endswith("0") else f"{fraction}0"
    return f"“{text.strip()}” can mean two numbers. Write {whole}{fraction} or {whole}.{clear}."


def refuse_misread_fraction(text: str) -> None:
    """Raise `ValidationError` if the person's locale reads this text as thousands."""
    if problem := describe_misread_fraction(text):
        raise forms.ValidationError(problem)


def find_first_date_part() -> str:
    """Return "d", "m" or "y" for the part with which the person's locale begins a date, or "" if it is unknown."""
    locale = _find_locale()
    return re.sub("[^dmy]", "", locale.date_formats["short"].pattern.lower())[:1] if locale else ""


def _find_decimal_symbol() -> str:
    locale = _find_locale()
    return get_decimal_symbol(locale) if locale else ""


def _find_locale() -> Locale | None:
    if found := _FIRST_LANGUAGE.match(_LANGUAGES.get()):
        for name in (found[0], found[1]):
            with suppress(ValueError, UnknownLocaleError):
                return Locale.parse(name, sep="-")
    return None
