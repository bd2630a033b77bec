"""Turns a SCIM filter into a database condition, because a directory sends one search for each user and group.

A condition keeps every row that matches, and may keep a few more. The library then applies the filter itself to those.
"""

from __future__ import annotations

import json
import operator
import re
from contextlib import suppress
from datetime import UTC, datetime
from functools import reduce
from unicodedata import normalize
from uuid import UUID

from django.db.models import Q
from scim2_models.path import AttrPath, Comparison, FilterNode, LogicalExpr, LogicalOperator, Present, ValuePath

from tenants.actor import Actor
from tenants.services.federation import scim_groups

_ID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
# PostgreSQL accepts no text with these characters.
_UNSTORABLE = re.compile(r"[\x00\ud800-\udfff]")
_MAX_PATTERN_CHARACTERS = 100
# An empty Q would vanish from an "or".
_ALL_ROWS = Q(pk__isnull=False)
_NO_ROWS = Q(pk__in=[])
_LOOKUPS = {"eq": "iexact", "co": "icontains", "sw": "istartswith", "ew": "iendswith"}
_COLUMNS = {
    "User": {
        "username": "attributes__userName",
        "externalid": "attributes__externalId",
        "displayname": "attributes__displayName",
        "emails": "attributes__emails",
        "name": "attributes__name",
        "active": "attributes__active",
    },
    "Group": {"displayname": "name", "externalid": "external_id"},
}
_COMPLEX_ATTRIBUTES = ("emails", "name")
_COMPUTED_ATTRIBUTES = ("id", "meta", "schemas", "members")


def parse_ids(*values: object) -> set[UUID]:
    """Return those of the values that have the form of a user's or group's id."""
    return {UUID(it) for it in values if isinstance(it, str) and _ID.fullmatch(it)}


def narrow(actor: Actor, kind: str, node: FilterNode, parent: str = "") -> Q:
    """Return the condition for a "User" or a "Group". `parent` is the attribute before the brackets around `node`."""
    if isinstance(node, LogicalExpr):
        terms = [narrow(actor, kind, term, parent) for term in node.terms]
        return reduce(operator.and_ if node.op is LogicalOperator.and_ else operator.or_, terms)
    if isinstance(node, ValuePath):
        return narrow(actor, kind, node.val_filter, node.attr_path.attr)
    if not isinstance(node, Comparison | Present):
        return _ALL_ROWS
    attribute, part = _names_of(node.attr_path, parent)
    if attribute not in (*_COLUMNS[kind], *_COMPUTED_ATTRIBUTES):
        return _NO_ROWS
    if isinstance(node, Present) or node.op == "ne" or node.value is None:
        return _ALL_ROWS
    if attribute in _COMPUTED_ATTRIBUTES:
        return _compare_computed(actor, attribute, part, node)
    return _compare_stored(_COLUMNS[kind][attribute], attribute, part, node)


def members_compared_in(node: FilterNode, parent: str = "") -> set[UUID] | None:
    """Return the users whose membership decides whether a group matches, or None if any member may."""
    if isinstance(node, LogicalExpr):
        terms = [members_compared_in(term, parent) for term in node.terms]
        return None if None in terms else {user_id for term in terms for user_id in term or ()}
    if isinstance(node, ValuePath):
        return members_compared_in(node.val_filter, node.attr_path.attr)
    if not isinstance(node, Comparison):
        return None
    attribute, part = _names_of(node.attr_path, parent)
    if attribute != "members":
        return set()
    return parse_ids(node.value) if part == "value" and node.op == "eq" and node.value else None


def _names_of(path: AttrPath, parent: str) -> tuple[str, str]:
    """Return the attribute and its sub-attribute. A comparison that names none means "value"."""
    if parent:
        return parent.lower(), path.attr.lower()
    return path.attr.lower(), (path.sub_attr or "value").lower()


def _compare_computed(actor: Actor, attribute: str, part: str, node: Comparison) -> Q:
    if node.op == "eq" and attribute == "id":
        return Q(pk__in=parse_ids(node.value))
    if node.op == "eq" and (attribute, part) == ("members", "value"):
        return Q(pk__in=scim_groups.group_ids_of(actor, parse_ids(node.value)))
    if (attribute, part) == ("meta", "lastmodified") and node.op in ("gt", "ge"):
        # The library explains what is wrong with any other value.
        with suppress(ValueError, OverflowError):
            if (since := datetime.fromisoformat(str(node.value))).tzinfo:
                since = since.astimezone(UTC)
                return Q(modified_at__gte=since) | Q(created_at__gte=since)
    return _ALL_ROWS


def _compare_stored(column: str, attribute: str, part: str, node: Comparison) -> Q:
    if attribute == "active":
        return Q(**{column: node.value}) if isinstance(node.value, bool) else _ALL_ROWS
    # Nearly every user has a primary address of the type "work", so those parts would narrow nothing.
    if node.op not in _LOOKUPS or not isinstance(node.value, str) or part in ("primary", "type"):
        return _ALL_ROWS
    if _UNSTORABLE.search(node.value):
        return _NO_ROWS
    text = node.value
    lookup = _LOOKUPS[node.op]
    if attribute in _COMPLEX_ATTRIBUTES:
        # The attribute is searched as JSON text, in which quotes enclose each whole value.
        quoted = json.dumps(text, ensure_ascii=False)
        text = quoted if node.op == "eq" else quoted[1:-1]
        lookup = "icontains"
    if text.isascii():
        return Q(**{f"{column}__{lookup}": text})
    return Q(**{f"{column}__regex": _pattern_of(text)})


def _pattern_of(text: str) -> str:
    """Spell out each letter's cases and encodings, because the database's locale may know only those of ASCII."""
    pattern = ""
    for letter in normalize("NFC", text)[:_MAX_PATTERN_CHARACTERS]:
        # A capital sigma has another small form at the end of a word.
        cases = {letter, letter.lower(), letter.upper(), f"a{letter}".lower()[1:]}
        spellings = cases | {normalize("NFD", it) for it in cases}
        pattern += f"(?:{'|'.join(map(re.escape, sorted(spellings)))})"
    return pattern
