"""Keeps a tool's result within the size that assistants accept, and says what it has left out."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

# Assistants commonly refuse more than 25,000 tokens, and a token of keys and times can be as short as two bytes.
MAX_RESULT_BYTES = 40_000
# The most entries of a list and characters of a text, in the order in which they are tried.
_STEPS = ((50, 4000), (20, 2000), (10, 500), (3, 200), (1, 100))
# An object with more members than this is a map, such as a model's elements by id.
_MAX_MEMBERS = 100
# An assistant has to send these back exactly.
_KEPT_WHOLE = ("next_cursor", "change_id", "summary")
_NOTICE = "This result was too large, so it is incomplete. The console and `flowctl api` show all of it."


def encode_result(result: Any) -> str:
    """Return a result as JSON. One that is too large keeps its first entries, with the counts under `shortened`."""
    text = json.dumps(result, ensure_ascii=False)
    if _fits(text):
        return text
    members = result if isinstance(result, dict) else {"result": result}
    kept = {name: members[name] for name in _KEPT_WHOLE if name in members}
    rest = {name: value for name, value in members.items() if name not in kept}
    for max_entries, max_characters in _STEPS:
        shortener = _Shortener(max_entries, max_characters)
        short = shortener.shorten(rest, "")
        text = json.dumps({"notice": _NOTICE, "shortened": shortener.counts, **short, **kept}, ensure_ascii=False)
        if _fits(text):
            return text
    return json.dumps({"notice": _NOTICE, **kept}, ensure_ascii=False)


def _fits(text: str) -> bool:
    return len(text.encode(errors="replace")) <= MAX_RESULT_BYTES


@dataclass
class _Shortener:
    max_entries: int
    max_characters: int
    counts: dict[str, dict[str, int]] = field(default_factory=dict)

    def shorten(self, value: Any, path: str) -> Any:
        if isinstance(value, str) and len(value) > self.max_characters:
            return f"{value[: self.max_characters]}… ({len(value)} characters in all)"
        if isinstance(value, list):
            # The next page begins after this page's last item, so a dropped item would never be shown.
            entries = value if path == "items" else self._take(value, self.max_entries, path)
            return [self.shorten(entry, f"{path}[{index}]") for index, entry in enumerate(entries)]
        if isinstance(value, dict):
            names = self._take(list(value), _MAX_MEMBERS, path)
            return {name: self.shorten(value[name], f"{path}.{name}".removeprefix(".")) for name in names}
        return value

    def _take(self, entries: list[Any], limit: int, path: str) -> list[Any]:
        if len(entries) > limit:
            self.counts[path] = {"shown": limit, "total": len(entries)}
        return entries[:limit]
