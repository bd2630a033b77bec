"""Puts secrets into one exchange, and takes them out of all that comes back from it."""

from __future__ import annotations

import base64
import html
import json
import re
from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, quote_plus

from flowplane_engine.bpmn.connector_expressions import PLACEHOLDER
from flowplane_engine.feel import as_text, encode_json, type_name
from flowplane_engine.http_connectors.errors import Unusable

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from flowplane_engine.http_connectors.secret_places import Places, ValuePath

URL_CHARACTERS: Final = "%/:?@!$&'()*+,;=[]"
_MASK: Final = "***"
# A shorter value also appears by chance, so it is masked only as a whole word, and only where it was a credential.
_DISTINCT_LENGTH: Final = 8
# Teams also keep settings as secrets. These words in a secret's name or place say that it is none.
_CREDENTIAL: Final = re.compile(
    r"(?i)(key|token|secret|pass(word|phrase)?|pwd|pin|credential|hook|authorization|authentication\.value)s?(?![a-z])"
)
# Masking these would protect nothing.
_TRIVIAL: Final = re.compile(r"(?is).{0,3}|true|false|null")
# Links in responses begin with it. Any other path or a query may be a credential.
_BASE_URL: Final = re.compile(
    r"(https?://[\w.-]+|([a-z0-9-]+\.)+[a-z]{2,8})(:\d+)?([/-]([a-z]{1,12}|v?\d[\d.]{0,3})){0,4}/?"
)
# A word, a number or a mail address, which unrelated responses have too.
_EVERYDAY: Final = re.compile(r"[A-Z]?[a-z]{1,15}|\d{1,12}|[\w.+-]+@[\w.-]+\.[a-z]+")
_MAX_FILLED_CHARACTERS: Final = 1024 * 1024


class Vault:
    """The secrets during one call or one inbound request."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = values
        self._hidden: set[str] = set()
        self._uses: Places = Counter()
        self._filled_characters = 0

    def fill_text(self, text: str) -> str:
        """Fill all placeholders in a text of the model. Raises `Unusable`."""
        return PLACEHOLDER.sub(lambda found: self.take(found[1] or found[2]), text)

    def fill(self, value: Any, places: Places, path: ValuePath = ()) -> Any:
        """Fill the placeholders that the model has put into a job's variables. Raises `Unusable`."""
        if not places:
            return value
        if isinstance(value, dict):
            return {key: self.fill(item, places, (*path, key)) for key, item in value.items()}
        if isinstance(value, list):
            return [self.fill(item, places, (*path, index)) for index, item in enumerate(value)]
        return PLACEHOLDER.sub(partial(self._fill_at, places, path), value) if isinstance(value, str) else value

    def _fill_at(self, places: Places, path: ValuePath, found: re.Match[str]) -> str:
        name = found[1] or found[2]
        starts = [start for start, allowed in places if allowed == name and _begins_with(path, start)]
        if not starts:
            return found[0]
        start = max(starts, key=len)
        self._uses[path[: len(start)], name] += 1
        if self._uses[path[: len(start)], name] > places[start, name]:
            raise Unusable(f"The instance's data repeats the placeholder of the secret {name} in {path[0]}. Remove it.")
        return self.take(name, ".".join(map(str, path)))

    def take(self, name: str, place: str = "") -> str:
        """Return a secret, which is masked from now on unless it is a setting. Raises `Unusable`."""
        if (value := self._values.get(name)) is None:
            raise Unusable(f"The cluster has no secret {name}. Add it on the page Connectors.")
        self._filled_characters += len(value)
        if self._filled_characters > _MAX_FILLED_CHARACTERS:
            raise Unusable("The secrets would add more than 1 MB to the request.")
        if _CREDENTIAL.search(f"{name} {place}") or not (len(value) < _DISTINCT_LENGTH or _BASE_URL.fullmatch(value)):
            self.hide(value)
        return value

    def hide(self, value: str) -> None:
        """Mask a value from now on, also in the encodings in which servers repeat one."""
        if value in self._hidden or _TRIVIAL.fullmatch(value.strip()):
            return
        # A header's value may be stored with its scheme.
        for text in {value, value.strip(), re.sub(r"(?i)^(bearer|basic|token) +", "", value.strip())} - {""}:
            escaped, content = json.dumps(text)[1:-1], text.encode()
            self._hidden |= {text, escaped, escaped.replace("/", r"\/"), html.escape(text), content.decode("latin-1")}
            self._hidden |= {quote_plus(text), *(quote(text, safe) for safe in ("", "/", URL_CHARACTERS))}
            self._hidden.add(base64.b64encode(content).decode().rstrip("="))

    def hide_all(self) -> None:
        """Also mask what a server may remember from other calls."""
        for name, value in self._values.items():
            is_setting = not _CREDENTIAL.search(name) and (_BASE_URL.fullmatch(value) or _EVERYDAY.fullmatch(value))
            if len(value) >= _DISTINCT_LENGTH and not is_setting:
                self.hide(value)

    def mask(self, value: Any) -> Any:
        """Return a value without secrets. Raises `EvaluationError` if it is nested too deeply."""
        content = encode_json(value)
        present = [it for it in self._hidden if encode_json(it)[1:-1] in content]
        return _mask(value, re.compile(_make_pattern(present))) if present else value

    def mask_file(self, content: bytes) -> bytes:
        """Return a file without secrets. Masking the short ones would damage binary files."""
        for text in sorted(self._hidden, key=len, reverse=True):
            if len(text) >= _DISTINCT_LENGTH:
                content = content.replace(text.encode(), _MASK.encode())
        return content


def _begins_with(path: ValuePath, start: ValuePath) -> bool:
    return len(start) <= len(path) and all(wanted in (None, it) for wanted, it in zip(start, path, strict=False))


def _make_pattern(texts: Iterable[str]) -> str:
    return "|".join(
        re.escape(it) if len(it) >= _DISTINCT_LENGTH else rf"(?<![^\W_]){re.escape(it)}(?![^\W_])"
        for it in sorted(texts, key=len, reverse=True)
    )


def _mask(value: Any, pattern: re.Pattern[str]) -> Any:
    if isinstance(value, dict):
        return {pattern.sub(_MASK, key): _mask(item, pattern) for key, item in value.items()}
    if isinstance(value, list):
        return [_mask(item, pattern) for item in value]
    if isinstance(value, str):
        return pattern.sub(_MASK, value)
    return _MASK if type_name(value) == "number" and pattern.fullmatch(as_text(value)) else value
