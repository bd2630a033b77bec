"""Puts secrets into one exchange, and takes them out of all that comes back from it."""

from __future__ import annotations

import base64
import html
import json
import re
from collections import Counter
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import quote, quote_plus

from flowplane_engine.languages.bpmn.connector_expressions import PLACEHOLDER
from flowplane_engine.languages.feel import as_text, encode_json, type_name
from flowplane_engine.view.connectors.errors import Unusable

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from flowplane_engine.view.connectors.secret_places import Places, ValuePath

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
# Only its name can say that a secret which was not sent is a credential, so the name must leave no doubt.
_CREDENTIAL_WORD: Final = re.compile(
    r"(key|pass|pin|pat|jwt|bearer|.*(api|access|app|auth|private|secret)key"
    r"|.*(token|secret|pass(word|wd|phrase)|pwd|credential|authorization))s?"
)
# As in TOKEN_AUDIENCE or JIRA_PROJECT_KEY.
_SETTING_ENDING: Final = re.compile(
    r"\b(audience|bucket|host|issuer|name|prefix|region|scopes?|type|vault|(issue|object|partition|project) key)$"
)
# As in TOKEN_ENDPOINT.
_ADDRESS_WORDS: Final = ("endpoint", "id", "path", "uri", "url")
# A text may itself be JSON, which can spell any character in this way. Two surrogates are one character.
_JSON_ESCAPE: Final = re.compile(r'\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|\\u[0-9a-fA-F]{4}|\\["\\/bfnrt]')
_CHARACTER: Final = re.compile(f"{_JSON_ESCAPE.pattern}|.", re.DOTALL)
_MAX_LISTED_PLACES: Final = 20
_MAX_PATH_LENGTH: Final = 200
_MAX_FILLED_CHARACTERS: Final = 1024 * 1024


class MaskedPart(NamedTuple):
    """A secret's name, and the part of a message in which it was masked, such as "body"."""

    secret: str
    part: str


class Vault:
    """The secrets during one call or one inbound request.

    Attributes:
        masked_parts: where it has masked stored secrets. This holds no workflow data.
    """

    def __init__(self, values: Mapping[str, str], settings: Collection[str] = ()) -> None:
        """`settings` are the names of the secrets that a person has marked as settings."""
        self.masked_parts: set[MaskedPart] = set()
        self._values = values
        self._settings = settings
        # The name of the secret for each text. An access token, for example, has none.
        self._hidden: dict[str, str | None] = {}
        self._masked_paths: dict[tuple[str | None, str], None] = {}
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
        if isinstance(value, str):
            return PLACEHOLDER.sub(partial(self._fill_at, places, path), value)
        return value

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
        resembles_setting = len(value) < _DISTINCT_LENGTH or _BASE_URL.fullmatch(value)
        if name not in self._settings and (_CREDENTIAL.search(f"{name} {place}") or not resembles_setting):
            self.hide(value, name)
        return value

    def hide(self, value: str, name: str | None = None) -> None:
        """Mask a value from now on, also in the encodings in which servers repeat one."""
        if value in self._hidden or _TRIVIAL.fullmatch(value.strip()):
            return
        # A header's value may be stored with its scheme.
        for text in {value, value.strip(), re.sub(r"(?i)^(bearer|basic|token) +", "", value.strip())} - {""}:
            escaped = json.dumps(text)[1:-1]
            content = text.encode()
            forms = {text, escaped, escaped.replace("/", r"\/"), html.escape(text), content.decode("latin-1")}
            forms |= {quote_plus(text), *(quote(text, safe) for safe in ("", "/", URL_CHARACTERS))}
            forms.add(base64.b64encode(content).decode().rstrip("="))
            for form in forms:
                self._hidden.setdefault(form, name)

    def hide_all(self) -> None:
        """Also mask the credentials that a server may remember from other calls."""
        for name, value in self._values.items():
            if len(value) >= _DISTINCT_LENGTH and name not in self._settings and _names_credential(name):
                self.hide(value, name)

    def mask(self, value: Any, part: str = "body") -> Any:
        """Return a part of a message without secrets. Raises `EvaluationError` if it is nested too deeply."""
        content = encode_json(value)
        present = [it for it in self._hidden if encode_json(it)[1:-1] in content]
        if self._hidden and b"\\\\" in content:
            # The first pass takes back the encoding above.
            unescaped = _unescape(_unescape(content.decode()))
            present += [it for it in self._hidden if it in unescaped]
        if present:
            return self._mask(value, re.compile(_make_pattern(present)), part, part)
        return value

    def mask_file(self, content: bytes) -> bytes:
        """Return a file without secrets. Masking the short ones would damage binary files."""
        for text in sorted(self._hidden, key=len, reverse=True):
            if len(text) >= _DISTINCT_LENGTH and text.encode() in content:
                content = content.replace(text.encode(), _MASK.encode())
                self._record([text], "document", "document")
        return content

    def describe_masked(self) -> dict[str, Any]:
        """Return the member `masked` for a connector's result, if anything was masked."""
        places = [{"secret": name, "path": path} for name, path in self._masked_paths]
        return {"masked": places} if places else {}

    def _mask(self, value: Any, pattern: re.Pattern[str], part: str, path: str) -> Any:
        path = path[:_MAX_PATH_LENGTH]
        if isinstance(value, dict):
            masked = {}
            for key, item in value.items():
                name = self._mask_escaped(pattern.sub(_MASK, key), pattern, part, path)
                self._record(pattern.findall(key), part, f"{path}.{name}")
                masked[name] = self._mask(item, pattern, part, f"{path}.{name}")
            return masked
        if isinstance(value, list):
            return [self._mask(item, pattern, part, f"{path}[{number}]") for number, item in enumerate(value, 1)]
        if isinstance(value, str):
            self._record(pattern.findall(value), part, path)
            return self._mask_escaped(pattern.sub(_MASK, value), pattern, part, path)
        if type_name(value) == "number" and pattern.fullmatch(as_text(value)):
            self._record([as_text(value)], part, path)
            return _MASK
        return value

    def _mask_escaped(self, text: str, pattern: re.Pattern[str], part: str, path: str) -> str:
        """Mask the secrets that would appear if a text were read as JSON, and leave its other escapes as they are."""
        if "\\" not in text:
            return text
        matches = list(pattern.finditer(_unescape(text)))
        if not matches:
            return text
        self._record([it[0] for it in matches], part, path)
        characters = _CHARACTER.findall(text)
        for match in matches:
            characters[match.start() : match.end()] = [_MASK, *[""] * (len(match[0]) - 1)]
        return "".join(characters)

    def _record(self, texts: Iterable[str], part: str, path: str) -> None:
        for text in texts:
            if name := self._hidden[text]:
                self.masked_parts.add(MaskedPart(name, part))
            if len(self._masked_paths) < _MAX_LISTED_PLACES:
                self._masked_paths[name, path[:_MAX_PATH_LENGTH]] = None


def _unescape(text: str) -> str:
    return _JSON_ESCAPE.sub(lambda found: _decode_escape(found[0]), text)


@lru_cache(maxsize=256)
def _decode_escape(escape: str) -> str:
    return str(json.loads(f'"{escape}"'))


def _names_credential(name: str) -> bool:
    words = [it.lower() for it in re.findall("[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)]
    if not words or _SETTING_ENDING.search(" ".join(words)):
        return False
    # Whoever knows the URL of a webhook can call it.
    if any(it.endswith(("hook", "hooks")) for it in words):
        return True
    # The whole name counts too, because APIkey has no clear words.
    has_word = words[-1] == "auth" or any(map(_CREDENTIAL_WORD.fullmatch, [*words, "".join(words)]))
    return has_word and words[-1] not in _ADDRESS_WORDS


def _begins_with(path: ValuePath, start: ValuePath) -> bool:
    return len(start) <= len(path) and all(wanted in (None, it) for wanted, it in zip(start, path, strict=False))


def _make_pattern(texts: Iterable[str]) -> str:
    return "|".join(
        re.escape(it) if len(it) >= _DISTINCT_LENGTH else rf"(?<![^\W_]){re.escape(it)}(?![^\W_])"
        for it in sorted(texts, key=len, reverse=True)
    )
