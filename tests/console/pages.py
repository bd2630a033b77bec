"""Helpers to open the console's pages, and to read the rows that they change."""

from __future__ import annotations

import re
from collections.abc import Callable

from django.urls import reverse

from provisioning.models import Cluster, ClusterQuerySet, Operation
from tenants.scoping import OrganizationQuerySet
from tests.conftest import WebClient
from tests.factories import Person

PASSWORD = "a quiet harbour 7"

Browser = Callable[[Person], WebClient]


def text_of(client: WebClient, url: str) -> str:
    response = client.get(url)
    assert response.status_code == 200, response.content
    return str(response.content.decode())


def page(name: str, *args: object) -> str:
    """Return a console page's URL."""
    return reverse(f"console:{name}", args=args)


def clusters(person: Person) -> ClusterQuerySet:
    """Return the clusters of a user's organization."""
    return Cluster.objects.for_organization(person.organization.pk)


def operations(person: Person) -> OrganizationQuerySet[Operation]:
    """Return the operations of a user's organization."""
    return Operation.objects.for_organization(person.organization.pk)


def size_options(html: str) -> dict[str, list[str]]:
    """Return the notes of each option in a page's questions for a size, under the option's title."""
    chooser = html[html.index('id="size-chooser"') : html.index('id="chosen-size"')]
    options = [re.findall(r">([^<\n]+)<", label) for label in re.findall(r"<label>.*?</label>", chooser)]
    return {title: notes for title, *notes in options}
