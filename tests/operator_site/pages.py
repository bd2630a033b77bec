"""Open the operator site's pages and send its forms."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import urlencode
from uuid import uuid4

from django.db.models import Model
from django.urls import reverse

from provisioning.backends.base import FoundCluster
from provisioning.models import Orphan, Region
from provisioning.services import orphans
from tenants.admin.display import page_of
from tests.conftest import WebClient
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person


def make_orphan(alice: Person, **overrides: str) -> Orphan:
    """Create an orphan whose manifest names the Acorn organization."""
    manifest = {
        "organization": str(alice.organization.pk), "name": "lost", "stage": "dev", "plan_type": "small",
        "channel": "stable", "release": CURRENT_RELEASE, "partitions": "1", "data_epoch": "0", **overrides,
    }  # fmt: skip
    found = FoundCluster(uuid4(), manifest=manifest, parts=("a running engine", "a folder of 3 MB"))
    orphans.record_found(Region.objects.get(slug="pretend"), [found])
    return Orphan.objects.get(cluster_id=found.cluster_id)


def page(client: WebClient, name: str, *args: Any) -> str:
    response = client.get(reverse(f"admin:{name}", args=args))
    assert response.status_code == 200, (name, response.status_code)
    return str(response.content.decode())


def initial_form_data(client: WebClient, url: str) -> dict[str, Any]:
    """Return what a browser would submit for an unchanged form: its fields and their hidden initial values."""
    fields: dict[str, Any] = {}
    for bound in client.get(url).context["adminform"].form:
        value = bound.value()
        fields |= {} if value is None else {bound.html_name: value, bound.html_initial_name: value}
    return fields


def add(client: WebClient, model: type[Model], **fields: Any) -> dict[str, list[str]]:
    """Add a row, and return the form's errors."""
    return _send(client, reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_add"), fields)


def change(client: WebClient, row: Model, **fields: Any) -> dict[str, list[str]]:
    """Change some fields of a row, and return the form's errors."""
    return _send(client, page_of(row), initial_form_data(client, page_of(row)) | fields)


def submit(client: WebClient, url: str, fields: dict[str, Any] | None = None, **options: Any) -> Any:
    """Send a form, and confirm its impact if the site asks for that."""
    response = client.post(url, fields, **options)
    return confirm(client, url, response, **options) if response.context and "hidden" in response.context else response


def confirm(client: WebClient, url: str, question: Any, **options: Any) -> Any:
    """Press the button of a page that shows an impact."""
    body = urlencode(question.context["hidden"])
    return client.post(url, body, content_type="application/x-www-form-urlencoded", **options)


def _send(client: WebClient, url: str, fields: dict[str, Any]) -> dict[str, list[str]]:
    response = submit(client, url, fields)
    if response.status_code == 302:
        return {}
    errors = response.context["adminform"].form.errors
    assert errors
    return {name: list(messages) for name, messages in errors.items()}


def hidden_fields(page):
    return dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text))
