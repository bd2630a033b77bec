"""Warns of candidate groups that the organization lacks. A cluster cannot, because it does not know the groups."""

from __future__ import annotations

import json
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from itertools import islice

from provisioning.workflows.contract import Json
from tenants.actor import Actor
from tenants.models import MemberGroup
from tenants.naming import fold_name
from tenants.roles import Permission

_MAX_WARNINGS = 20
_MAX_NAME_LENGTH = 100
# Camunda 7 has the attribute on the task, and Camunda 8 on one of its extensions.
_ATTRIBUTES = "descendant-or-self::*/@*[local-name() = 'candidateGroups']"


def warn_of_unknown_groups(actor: Actor, request: Json, preview: Json) -> Json:
    """Return a deployment's preview with these warnings. No name of a model is sent to the database."""
    if request.get("separately"):
        return preview
    named = [
        (shown, element_id, group)
        for file, shown in zip(request["files"], preview["files"], strict=False)
        if not shown["errors"] and any(it["kind"] == "process" for it in shown["models"])
        for element_id, group in _list_groups(file["content_base64"])
    ]
    if not named:
        return preview
    names = MemberGroup.objects.for_organization(actor.organization).values_list("name", flat=True)
    known = {fold_name(it): it for it in names}
    for shown, element_id, group in islice((it for it in named if fold_name(it[2]) not in known), _MAX_WARNINGS):
        name = group[:_MAX_NAME_LENGTH]
        message = f"This organization has no group “{name}”, so no member gets the task “{element_id}” through it."
        similar = get_close_matches(fold_name(name), known, 1) if Permission.MEMBERS_READ in actor.permissions else []
        advice = f"Did you mean “{known[similar[0]]}”?" if similar else "Create the group, or correct its name."
        shown["warnings"].append({"element_id": element_id, "code": "UNKNOWN_GROUP", "message": f"{message} {advice}"})
    return preview


def _list_groups(content_base64: str) -> Iterator[tuple[str, str]]:
    """Yield each user task's id with each of its groups. The engine has accepted the file."""
    from lxml import etree  # noqa: PLC0415 - few processes need it

    with suppress(ValueError, etree.LxmlError):
        root = etree.fromstring(b64decode(content_base64), etree.XMLParser(resolve_entities=False))
        for task in root.iter("{*}userTask"):
            for text in task.xpath(_ATTRIBUTES):
                yield from ((task.get("id", ""), it.strip()) for it in _read_names(text.strip()) if it.strip())


def _read_names(text: str) -> list[str]:
    """Return the names that do not depend on an instance."""
    if not text.startswith("="):
        return [] if "{" in text else text.split(",")
    try:
        value = json.loads(text[1:])
    except ValueError, RecursionError:
        return []
    if isinstance(value, list):
        return [it for it in value if isinstance(it, str)]
    return value.split(",") if isinstance(value, str) else []
