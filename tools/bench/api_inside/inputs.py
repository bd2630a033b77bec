"""The callers and page positions that all measurements use."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID, uuid4

from django.conf import settings
from django.db import transaction
from django.test import Client

from billing.models import Plan, Subscription
from provisioning.models import Cluster
from tenants import services, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.models import Membership, Organization, User
from tenants.paging import Page, slice_newest_first
from tenants.roles import API_SCOPES, Role, permissions_of

PAGE_ROWS = 50


@dataclass(frozen=True)
class Caller:
    """An organization with an API access token and its owner's session."""

    organization: str
    token: str
    session: str


@dataclass(frozen=True)
class PagePosition:
    """The start of a page: a cursor for Flowplane, a page number for the bare view."""

    cursor: str
    number: int


def make_callers(count: int) -> list[Caller]:
    """Create `count` organizations on a plan with very high limits."""
    terms = {"max_clusters": 10_000_000, "max_members": 5, "max_credentials_per_cluster": 10}
    plan, _ = Plan.objects.get_or_create(slug="bench", defaults={"name": "Bench", **terms})
    return [_make_caller(plan) for _ in range(count)]


@transaction.atomic
def _make_caller(plan: Plan) -> Caller:
    name = uuid4().hex
    user = User.objects.create_user(email=f"{name}@example.com")
    organization = Organization.objects.create(name=name)
    Membership.objects.create(organization=organization, user=user, role=Role.OWNER.value)
    Subscription.objects.create(organization=organization, plan=plan)
    actor = Actor(PrincipalKind.PERSON, str(user.pk), user.email, organization.pk, permissions_of(Role.OWNER))
    new = services.create_credential(actor=actor, name="bench", scopes=sorted(API_SCOPES))
    token = tokens.issue_token(
        client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address="127.0.0.1"
    )
    person = Client()
    person.force_login(user)
    session = person.cookies[settings.SESSION_COOKIE_NAME].value
    return Caller(str(organization.pk), token.access_token, session)


def page_positions(organization: UUID, rows: int) -> dict[str, PagePosition]:
    """Return the positions of the first, middle and last page."""
    last = (rows - 1) // PAGE_ROWS + 1
    return {
        "first": PagePosition("", 1),
        "middle": PagePosition(_cursor_before(organization, (last // 2) * PAGE_ROWS), last // 2 + 1),
        "last": PagePosition(_cursor_before(organization, (last - 1) * PAGE_ROWS), last),
    }


def _cursor_before(organization: UUID, offset: int) -> str:
    """Return the cursor that a client holds after paging through `offset` rows."""
    listed = Cluster.objects.filter(organization_id=organization).order_by("-created_at", "-pk")
    pair = list(listed.values_list("pk", flat=True)[offset - 1 : offset + 1])
    return slice_newest_first(Cluster.objects.filter(pk__in=pair), Page(limit=1)).next_cursor


@dataclass(frozen=True)
class BenchInputs:
    """The inputs of all measurements."""

    large: Caller
    callers: Sequence[Caller]
    cluster: str
    positions: Mapping[str, PagePosition]
    pairs: int

    @classmethod
    def load(cls, path: Path) -> BenchInputs:
        """Read the file that `tools.bench.api` wrote."""
        content = json.loads(path.read_text(encoding="utf-8"))
        return cls(
            large=Caller(**content["large"]),
            callers=[Caller(**fields) for fields in content["callers"]],
            cluster=content["cluster"],
            positions={page: PagePosition(**fields) for page, fields in content["positions"].items()},
            pairs=content["pairs"],
        )
