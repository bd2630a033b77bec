"""The search field of a list. Typing `name:value` adds a chip, and each chip is a parameter of the address.

A list declares its filters once. The parser, the chips, the suggestions and the menu all follow from that table.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from django.http import QueryDict

from common.errors import InvalidRequest
from console.workflows.page import Json, Redirect, ViewPage
from console.workflows.words import STATES
from flowplane_shared.folding import fold

# The parameter with the typed text. The list itself never sees it.
TYPED = "add"
_WORD = re.compile(r'(?:"[^"]*"|“[^”]*”|`[^`]*`|\S)+')
_NAME = re.compile(r"([A-Za-z_]+):")
_QUOTED = re.compile(r'"([^"]*)"|“([^”]*)”')
_OPERATORS = ("=", "<", ">", "~")
_MAX_WORDS_OF_A_VALUE = 20
_MAX_LISTED_CHOICES = 12


@dataclass(frozen=True, slots=True)
class Filter:
    """One row of a list's table of filters.

    Attributes:
        name: what people type before the colon.
        parameter: its name in the address.
        choices: a label for each known value. People type either.
        example: a value to show. Only a filter that has one takes other values than its `choices`.
        read: returns the value that a text means, or raises `InvalidRequest`.
        keeps_quotes: whether quotes are a part of the value, as in a list of business keys.
        repeats: whether a further value adds a chip, instead of replacing the present one.
        default: the value of an address without this parameter. Removing its chip then sets the value `widest`.
        summary: what the chip says instead of values that mean nothing to people. Only links set such a filter.
        is_available: whether the reader and the engine can use it. A link's chip shows anyway, and can be removed.
    """

    name: str
    parameter: str
    choices: Mapping[str, str] = field(default_factory=dict)
    example: str = ""
    read: Callable[[str], str] | None = None
    keeps_quotes: bool = False
    repeats: bool = False
    default: str = ""
    widest: str = ""
    summary: str = ""
    is_available: bool = True

    def take_value(self, words: Sequence[str]) -> tuple[str, int]:
        """Return the value with which these words begin, and how many of them it has. Raises `InvalidRequest`.

        Only a known choice or quotes show where a value ends. Any other value has all the words, so that none of them
        can become a filter that the reader has not meant.
        """
        for count in range(min(len(words), _MAX_WORDS_OF_A_VALUE), 0, -1):
            if value := self._find_choice(unquote(" ".join(words[:count]))):
                return value, count
        if words and _QUOTED.fullmatch(words[0]) and not self.keeps_quotes:
            return self.read_value(words[0]), 1
        return self.read_value(" ".join(words)), len(words)

    def read_value(self, text: str) -> str:
        """Return the value that a whole text means. Raises `InvalidRequest`."""
        if not unquote(text).strip():
            raise InvalidRequest(f"The filter “{self.name}” needs a value after its colon.")
        if self.read:
            return self.read(text)
        if value := self._find_choice(unquote(text)):
            return value
        if self.example:
            return text if self.keeps_quotes else unquote(text)
        known = ", ".join(list(self.choices.values())[:_MAX_LISTED_CHOICES]) or "none"
        more = ", and more" if len(self.choices) > _MAX_LISTED_CHOICES else ""
        raise InvalidRequest(f"The filter “{self.name}” has no value “{unquote(text)[:100]}”. It has: {known}{more}.")

    def _find_choice(self, text: str) -> str:
        if text in self.choices:
            return text
        found = [value for value, label in self.choices.items() if fold(text) in (fold(value), fold(label))]
        if len(found) > 1:
            raise InvalidRequest(f"“{text[:100]}” has several meanings. Type one of these: {', '.join(found)}.")
        return found[0] if found else ""


class Chip(NamedTuple):
    """A filter in force. `url` is the list without it, or "" if it cannot be removed."""

    name: str
    text: str
    url: str


@dataclass
class Search:
    """A list's field for one request. `labels` say, by parameter, what a chip shows instead of its value."""

    path: str
    query: QueryDict
    filters: Sequence[Filter]
    placeholder: str
    refused_text: str = ""
    refusal: str = ""
    labels: dict[str, str] = field(default_factory=dict)

    @property
    def values(self) -> dict[str, str]:
        """The last value of each filter, or ""."""
        return {it.parameter: self.query.get(it.parameter, "") for it in self.filters}

    @property
    def kept(self) -> list[tuple[str, str]]:
        """The parameters that the form sends again."""
        return [(name, value) for name, values in self.query.lists() for value in values]

    @property
    def typed_filters(self) -> list[Filter]:
        """The filters that the reader can type."""
        return [it for it in self.filters if it.is_available and not it.summary]

    @property
    def chips(self) -> list[Chip]:
        """The filters in force."""
        chips = []
        for it in self.filters:
            values = self.query.getlist(it.parameter) or [it.default]
            if it.summary:
                chips += [Chip(it.name, it.summary, self._link(it, []))] if any(values) else []
                continue
            for value in values:
                if value not in ("", it.widest):
                    rest = [other for other in values if other != value] or ([it.widest] if it.widest else [])
                    is_fixed = value == it.default and not it.widest
                    text = self.labels.get(it.parameter) or it.choices.get(value, value)
                    chips.append(Chip(it.name, text, "" if is_fixed else self._link(it, rest)))
        return chips

    @property
    def suggestions(self) -> list[str]:
        """What the browser offers while the reader types."""
        texts = []
        for it in self.typed_filters:
            texts += [f"{it.name}:{text}" for text in _name_choices(it).values()]
        return texts

    @property
    def menu(self) -> list[Json]:
        """Each filter with links to its first choices, so that nobody has to know a name."""
        rows = []
        for it in self.typed_filters:
            choices = list(_name_choices(it).items())
            present = self.query.getlist(it.parameter) if it.repeats else []
            links = [(text, self._link(it, [*present, value])) for value, text in choices[:_MAX_LISTED_CHOICES]]
            has_more = len(choices) > len(links)
            if links or it.example:
                rows.append({"name": it.name, "links": links, "example": it.example, "has_more": has_more})
        return rows

    def add(self, text: str, choose_plain: Callable[[str], str]) -> str:
        """Return the list's address with the chips of a typed text. Raises `InvalidRequest`, and then adds none."""
        named, plain = self._split(text)
        if plain:
            chosen = self._find_filter(choose_plain(plain))
            named.append((chosen, chosen.read_value(plain)))
        query, seen = self.query.copy(), set()
        for it, value in named:
            if it.name in seen and not it.repeats:
                raise InvalidRequest(
                    f"The filter “{it.name}” is given more than once. Put a value with spaces in quotes."
                )
            seen.add(it.name)
            present = query.getlist(it.parameter) if it.repeats else []
            query.setlist(it.parameter, list(dict.fromkeys([*present, value])))
        return self._address(query)

    def _split(self, text: str) -> tuple[list[tuple[Filter, str]], str]:
        """Return the named filters with their values, and the remaining text."""
        named = []
        plain: list[str] = []
        for name, words in _group_by_names(text):
            count = 0
            if name:
                chosen = self._find_filter(name)
                value, count = chosen.take_value(words)
                named.append((chosen, value))
            if plain and words[count:]:
                raise InvalidRequest("Text without a filter’s name stands in two places. Add one part at a time.")
            plain += words[count:]
        return named, " ".join(plain)

    def _find_filter(self, name: str) -> Filter:
        if found := next((it for it in self.typed_filters if it.name == name), None):
            return found
        known = ", ".join(it.name for it in self.typed_filters)
        raise InvalidRequest(
            f"There is no filter “{name[:100]}” here. The filters are: {known}. Put other text with a colon in quotes."
        )

    def _link(self, changed: Filter, values: list[str]) -> str:
        query = self.query.copy()
        query.setlist(changed.parameter, list(dict.fromkeys(values)))
        return self._address(query)

    def _address(self, query: QueryDict) -> str:
        return f"{self.path}?{encoded}" if (encoded := query.urlencode()) else self.path


def read_search(
    page: ViewPage,
    filters: Sequence[Filter],
    placeholder: str,
    *,
    kept: Iterable[str] = (),
    choose_plain: Callable[[str], str] | None = None,
) -> Search:
    """Return a list's field. `kept` are the list's other parameters.

    Text without a name goes to the filter that `choose_plain` names for it, or else to the first one.

    Raises:
        Redirect: the request has typed text, which is valid.
    """
    request, query = page.request, QueryDict(mutable=True)
    for name in (*kept, *(it.parameter for it in filters)):
        query.setlist(name, [value for value in request.GET.getlist(name) if value])
    search = Search(request.path, query, filters, placeholder)
    if TYPED not in request.GET:
        return search
    text = request.GET.get(TYPED, "")
    try:
        raise Redirect(search.add(text, choose_plain or (lambda _text: filters[0].name)))
    except InvalidRequest as error:
        search.refused_text, search.refusal = text, error.message
    # The page shows the list as it was, so its links, its saved views and its actions must not have the text.
    rest = request.GET.copy()
    del rest[TYPED]
    request.META["QUERY_STRING"] = rest.urlencode()
    request.GET = QueryDict(rest.urlencode())
    return search


def unquote(text: str) -> str:
    """Return a text without the quotes around it."""
    quoted = _QUOTED.fullmatch(text)
    return quoted[1] or quoted[2] or "" if quoted else text


def process_filter(processes: Iterable[Json]) -> Filter:
    """Return the filter by one of these processes."""
    by_name = sorted(processes, key=lambda it: fold(it["name"]))
    return Filter("process", "process", {it["process_id"]: it["name"] for it in by_name})


def state_filter(kind: str) -> Filter:
    """Return the filter by the states of a kind of thing in `words.STATES`."""
    return Filter("state", "state", {state: word for state, (_, word) in STATES[kind].items()})


def error_filter(page: ViewPage) -> Filter:
    """Return the filter by a part of an error message."""
    return Filter("error", "message", example='"card declined"', is_available=page.tells_errors_apart)


def _group_by_names(text: str) -> list[tuple[str, list[str]]]:
    """Return each filter's name with the words up to the next name. The first group has no name."""
    groups: list[tuple[str, list[str]]] = [("", [])]
    for word in _WORD.findall(text):
        words = groups[-1][1]
        name = _NAME.match(word)
        # What follows an operator is a condition's value, such as a URL.
        if name is None or (words and words[-1].endswith(_OPERATORS)):
            words.append(word)
        else:
            rest = word[name.end() :]
            groups.append((name[1].lower(), [rest] if rest else []))
    return groups


def names_filter(text: str, name: str) -> bool:
    """Return whether a typed text sets the filter with this name."""
    return any(found == name for found, _ in _group_by_names(text))


def _name_choices(it: Filter) -> dict[str, str]:
    """Return the text for each choice: its label, or its value if another choice has the same label."""
    counts = Counter(map(fold, it.choices.values()))
    return {value: label if counts[fold(label)] == 1 else value for value, label in it.choices.items()}
