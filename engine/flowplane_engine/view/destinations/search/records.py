"""How records are written for a search server, and the template of their indices."""

from __future__ import annotations

import hashlib
import math
import re
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.storage.layout import FIRST_CELL

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

_KEYWORD: Final = {"type": "keyword", "ignore_above": 1000}
_TEXT: Final = {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}
# A variable is a record with a name and a value, so no variable adds a field.
_FIELDS: Final = {
    **dict.fromkeys(("record", "state", "reason", "worker", "process_id", "element_id", "element_kind"), _KEYWORD),
    **dict.fromkeys(("instance", "key", "instance_key", "scope_key", "definition_key"), _KEYWORD),
    **dict.fromkeys(("parent_key", "root_key"), _KEYWORD),
    **dict.fromkeys(("process_name", "element_name", "name", "message", "failure"), _TEXT),
    **{name: {"type": "date"} for name in ("@timestamp", "started_at", "ended_at", "changed_at")},
    **{name: {"type": "long"} for name in ("timeline", "version", "attempts", "duration_ms", "bytes")},
    **{name: {"type": "boolean"} for name in ("is_partial", "is_troubled")},
    "value": {**_TEXT, "analyzer": "json_text"},
    "number": {"type": "double"},
}
# Otherwise the n of an escaped line break would begin the next word.
_ANALYSIS: Final = {
    "char_filter": {"json_escapes": {"type": "pattern_replace", "pattern": r"\\[\\bfnrt]", "replacement": " "}},
    "analyzer": {"json_text": {"char_filter": ["json_escapes"], "tokenizer": "standard", "filter": ["lowercase"]}},
}
# Otherwise an index has five shards at Amazon, and is never green on a single server.
_SHARDS: Final = {"number_of_shards": 1, "auto_expand_replicas": "0-1"}
# Above the templates that Elasticsearch brings.
_PRIORITY: Final = 200
_INDEX: Final = re.compile(r"[a-z0-9_-]+\.[0-9]{4}-[0-9]{2}-[0-9]{2}(?:\.cell-([0-9]+))?")


def make_template(
    indices: str, cluster: str, cells: Collection[int] = (), *, sets_shards: bool = True
) -> dict[str, Any]:
    """Return the template for the indices of this pattern. `cells` are those that have begun to fill them."""
    meta: dict[str, Any] = {"cluster": cluster}
    if set(cells) - {FIRST_CELL}:
        meta["cells"] = sorted(cells)
    settings = {**(_SHARDS if sets_shards else {}), "analysis": _ANALYSIS}
    return {
        "index_patterns": [indices],
        "priority": _PRIORITY,
        "template": {"settings": settings, "mappings": {"dynamic": False, "properties": _FIELDS}},
        "_meta": meta,
    }


def name_index(prefix: str, cell: int, started_at: datetime) -> str:
    """Return the index for an instance's records. Later cells have one a week, because servers limit their shards."""
    if cell == FIRST_CELL:
        return f"{prefix}.{started_at:%Y-%m-%d}"
    monday = started_at - timedelta(days=started_at.weekday())
    return f"{prefix}.{monday:%Y-%m-%d}.cell-{cell}"


def find_index_cell(index: str) -> int | None:
    """Return the only cell that adds records to an index, or None if no export gives such a name."""
    found = _INDEX.fullmatch(index)
    return int(found[1] or FIRST_CELL) if found else None


def name_instance(timeline: int, members: Mapping[str, Any]) -> str:
    """Return the id under which a record's instance is stored. Restores by earlier releases used keys again."""
    return f"{timeline}-{members['instance_key']}"


def name_record(timeline: int, members: Mapping[str, Any]) -> str:
    """Return the id of a record, which is the same whenever it is sent."""
    if members["record"] != "variable":
        return f"{timeline}-{members['key']}"
    return f"{timeline}-{members['scope_key']}-{hashlib.sha256(members['name'].encode()).hexdigest()[:20]}"


def encode_record(timeline: int, members: Mapping[str, Any], earlier_start: str | None) -> bytes:
    """Return a record as the server stores it. `earlier_start` is a start that the view no longer knows."""
    stored = {**members, "timeline": timeline, "instance": name_instance(timeline, members)}
    if earlier_start:
        with suppress(ValueError):
            stored["started_at"] = datetime.fromisoformat(earlier_start).astimezone(members["started_at"].tzinfo)
    stored["@timestamp"] = stored.get("started_at") or stored["changed_at"]
    if "ended_at" in stored:
        stored["duration_ms"] = (stored["ended_at"] - stored["started_at"]) // timedelta(milliseconds=1)
    if "value" in stored:
        stored |= _read_value(stored["value"])
    return msgspec.json.encode(stored | {"bytes": len(msgspec.json.encode(stored))})


def _read_value(text: str) -> dict[str, Any]:
    # The view may have cut the value.
    with suppress(msgspec.MsgspecError, RecursionError, OverflowError, ValueError):
        value = msgspec.json.decode(text)
        if type(value) in (int, float) and math.isfinite(value):
            return {"number": float(value)}
        # Some clients escape every letter outside ASCII, and a search would not find those words.
        if "\\u" in text:
            return {"value": msgspec.json.encode(value).decode()}
    return {}
