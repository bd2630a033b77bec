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


def size_rows(html: str) -> dict[str, list[str]]:
    """Return the texts in each row of a page's table of sizes, under the size's name."""
    (table,) = re.findall(r'<table class="sizes">.*?<tbody>(.*?)</tbody>', html, re.DOTALL)
    rows = [re.findall(r">([^<\n]+)<", row) for row in table.split("</tr>")[:-1]]
    return {name: cells for name, *cells in rows}
