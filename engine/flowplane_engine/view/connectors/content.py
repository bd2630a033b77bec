"""Turns values into the parts of HTTP messages, and back."""

from __future__ import annotations

import codecs
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import quote, urlencode

from multipart import parse_options_header

from flowplane_engine.languages.feel import EvaluationError, as_text, decode_json, due_time, encode_json, type_name
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_shared.access import HEADER_NAME

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.protocol.types import Json

FORM: Final = "application/x-www-form-urlencoded"
MULTIPART: Final = "multipart/form-data"
_CONNECTION_HEADERS: Final = re.compile(
    "host|(proxy-)?connection|keep-alive|content-length|transfer-encoding|te|upgrade|expect"
)
# Python also has codecs that are no character sets, and some of them are slow.
_CHARSET: Final = re.compile(r"utf-?(8|16)|utf-16[bl]e|iso-8859-\d+|windows-\d+|shift_jis|euc-\w+|gb\w+|big5")


class FilePart(NamedTuple):
    """A file in a request or a response."""

    name: str
    content: bytes
    content_type: str


def to_text(value: Any) -> str:
    """Return a value as a field of a form has it."""
    if value is None:
        return ""
    if isinstance(value, dict | list):
        return encode_json(value).decode()
    return as_text(value)


def is_true(value: Any) -> bool:
    """Templates give a choice as a boolean or as text."""
    return to_text(value).strip("= ").lower() == "true"


def read_context(value: Any, name: str) -> Json:
    """Return a setting that must be a context, if it is given. Raises `Unusable`."""
    if isinstance(value, str):
        value = decode_body(value.encode(), "")
    if value is not None and not isinstance(value, dict):
        raise Unusable(f"The value of {name} must be a context, not a {type_name(value)}.")
    return value or {}


def read_duration(value: Any, name: str) -> int:
    """Return milliseconds. Raises `Unusable`."""
    if (text := to_text(value).strip().upper() or "PT0S").startswith("P"):
        with suppress(ValueError):
            return due_time(text, 0)
    raise Unusable(f"The value of {name} must be a duration, such as PT30S.")


def read_headers(value: Any) -> dict[str, str]:
    """Return a model's headers in lower case, without those about the connection. Raises `Unusable`."""
    headers: dict[str, str] = {}
    for given, item in list_fields(read_context(value, "headers")):
        name = given.strip().lower()
        text = to_text(item).strip()
        if not HEADER_NAME.fullmatch(name) or not re.fullmatch("[\t -~]*", text):
            raise Unusable("A header needs a name without spaces, and a value of one line. Both must be ASCII.")
        if not _CONNECTION_HEADERS.fullmatch(name):
            if name in headers:
                headers[name] = f"{headers[name]}, {text}".strip()
            else:
                headers[name] = text
    return headers


def list_fields(values: Json) -> list[tuple[str, Any]]:
    """Return a field for each item of a list, and none for null."""
    pairs = ((name, it) for name, value in values.items() for it in (value if isinstance(value, list) else [value]))
    return [(name, value) for name, value in pairs if value is not None]


def encode_form(values: Json) -> str:
    """Return a query, or the body of a form."""
    return urlencode([(name, to_text(value)) for name, value in list_fields(values)], quote_via=quote)


def encode_multipart(fields: Iterable[tuple[str, Any]]) -> tuple[bytes, str]:
    """Return a body and its type."""
    # Every view loads this module, and few send a file.
    from urllib3 import encode_multipart_formdata  # noqa: PLC0415

    parts: list[tuple[str, Any]] = []
    for name, value in fields:
        if isinstance(value, FilePart):
            is_valid = re.fullmatch("[ -~]{1,200}", value.content_type)
            parts.append((name, value if is_valid else value._replace(content_type="application/octet-stream")))
        else:
            parts.append((name, to_text(value)))
    return encode_multipart_formdata(parts)


def read_media_type(content_type: str) -> str:
    """Return a content type without its parameters."""
    return content_type.partition(";")[0].strip().lower()


def decode_body(content: bytes, content_type: str) -> Any:
    """Return JSON as a value, anything else as text, and null for nothing."""
    charset = parse_options_header(content_type)[1].get("charset", "").lower()
    text = content.removeprefix(codecs.BOM_UTF8).decode(errors="replace")
    if _CHARSET.fullmatch(charset):
        with suppress(LookupError):
            text = content.decode(charset, "replace").removeprefix("\ufeff")
    if "json" in read_media_type(content_type) or text.lstrip().startswith(("{", "[")):
        with suppress(EvaluationError):
            return decode_json(text.encode())
    return text or None
