"""Puts the fields and values of the change log, which are those of the API, into words."""

from __future__ import annotations

from typing import Any

from console.workflows.authors import add_authors
from console.workflows.page import Json, ViewPage
from provisioning import selectors
from provisioning.workflows.contract import members_of

KIND_LABELS = members_of("LoggedChangeQuery")["kind"]["labels"]

_WORDS = {
    "ms": "(ms)",
    "ids": "IDs",
    "kafka": "Kafka",
    "oauth": "OAuth",
    "sha256": "SHA-256",
    **{it: it.upper() for it in ("aws", "id", "sasl", "tls", "ttl")},
}
_FIELDS = {"is_setting": "Is a setting, and not masked"}
_VALUES = {"true": "yes", "false": "no", "null": "not set"}


def word_differences(differences: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return each difference with its `name`, `before` and `after` for people."""
    worded = []
    for difference in differences:
        # A cluster variable's value is the user's own JSON.
        words = {} if difference["name"] == "value" else _VALUES
        values = {side: words.get(difference[side], difference[side]) for side in ("before", "after")}
        worded.append({"name": _name_field(difference["name"]), **values})
    return worded


def _name_field(path: str) -> str:
    # A deployment's fields are words already, and end with a model's id.
    if " " in path:
        return path
    if path in _FIELDS:
        return _FIELDS[path]
    text = " ".join(_WORDS.get(word, word) for part in path.split(".") for word in part.removeprefix("is_").split("_"))
    return text[:1].upper() + text[1:]


def add_words(page: ViewPage, changes: list[Json]) -> None:
    """Give each change its `author`, its `label`, and the names of the clusters that are its `sources`."""
    add_authors(page, changes)
    names = None
    for change in changes:
        change["label"] = KIND_LABELS.get(change["kind"], "Setting")
        if sources := {it["source_cluster_id"] for it in change["versions"]} - {None}:
            names = names or {str(pk): name for pk, name in selectors.cluster_names(page.actor)}
            change["sources"] = sorted({names.get(it, "another cluster") for it in sources})
