"""Open the operator site's pages and send its forms."""

from __future__ import annotations

from typing import Any
from uuid import uuid4

from django.db.models import Model
from django.urls import reverse

from provisioning.backends.base import Find
from provisioning.models import (
    Leftover,
    Region,
)
from provisioning.services import leftovers
from tenants.admin.display import page_of
from tests.conftest import WebClient
from tests.factories import Person


def note_find(alice: Person, **card: str) -> Leftover:
    """Something in the region that no cluster of ours stands for, with a card that says it is Acorn's."""
    card = {
        "organization": str(alice.organization.pk), "name": "lost", "stage": "dev", "plan_type": "small",
        "channel": "stable", "release": "1.0.0", "partitions": "1", "data_epoch": "0", **card,
    }  # fmt: skip
    find = Find(uuid4(), card=card, parts=("an engine that runs", "a folder of 3 MB"))
    leftovers.note_finds(Region.objects.get(slug="pretend"), [find])
    return Leftover.objects.get(cluster_id=find.cluster_id)


def page(client: WebClient, name: str, *args: Any) -> str:
    answer = client.get(reverse(f"admin:{name}", args=args))
    assert answer.status_code == 200, (name, answer.status_code)
    return str(answer.content.decode())


def opened(client: WebClient, address: str) -> dict[str, Any]:
    """What a browser sends of a page on which nothing is changed: its fields, and what they were when it was opened."""
    fields: dict[str, Any] = {}
    for bound in client.get(address).context["adminform"].form:
        value = bound.value()
        fields |= {} if value is None else {bound.html_name: value, bound.html_initial_name: value}
    return fields


def add(client: WebClient, model: type[Model], **fields: Any) -> dict[str, list[str]]:
    """Add a row, and return the form's errors."""
    return _send(client, reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_add"), fields)


def change(client: WebClient, row: Model, **fields: Any) -> dict[str, list[str]]:
    """Change some fields of a row, and return the form's errors."""
    return _send(client, page_of(row), opened(client, page_of(row)) | fields)


def _send(client: WebClient, address: str, fields: dict[str, Any]) -> dict[str, list[str]]:
    answer = client.post(address, fields)
    if answer.status_code == 302:
        return {}
    errors = answer.context["adminform"].form.errors
    assert errors
    return {name: list(sentences) for name, sentences in errors.items()}
