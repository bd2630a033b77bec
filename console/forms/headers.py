"""The field for secret headers."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import unquote

from django import forms

_OTEL_VARIABLE = re.compile(r"""(?:export\s+)?OTEL_EXPORTER_OTLP_\w*HEADERS\s*[=:]\s*(["']?)(.*)\1""")
_CURL_OPTION = re.compile(r"""(?:-H|--header)\s*(["'])((?:(?!\1).)*)\1\s*\\?""")


class SecretLines(forms.Textarea):
    """As a password, the text does not return to the browser."""

    def format_value(self, value: Any) -> None:
        return None


class HeadersField(forms.CharField):
    """Takes a header in each line, also as curl's option, or OpenTelemetry's variable, and gives the values by name."""

    def __init__(self) -> None:
        super().__init__(
            max_length=20_000,
            required=False,
            help_text="One in each line, such as Authorization: Bearer TOKEN.",
            widget=SecretLines(attrs={"rows": 2, "spellcheck": "false", "autocomplete": "off"}),
        )

    def clean(self, value: Any) -> dict[str, str]:
        pairs = [pair for line in super().clean(value).splitlines() if line.strip() for pair in _split(line.strip())]
        if any(len(pair) == 1 for pair in pairs):
            raise forms.ValidationError("Write each header as Name: value.")
        return {name.strip(): text.strip() for name, text in pairs}


def _split(line: str) -> list[list[str]]:
    line = found[2] if (found := _OTEL_VARIABLE.fullmatch(line) or _CURL_OPTION.fullmatch(line)) else line
    if re.match("[^:]*=", line):
        return [unquote(it).split("=", 1) for it in re.split(r",(?=\s*[\w-]+=)", line)]
    return [line.split(":", 1)]
