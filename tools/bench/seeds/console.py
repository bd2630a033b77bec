"""Seed an organization for `tools.bench.console_pages`, and print its owner's cookie and each page's path as JSON.

python -m tools.bench.seeds.console SUPERUSER_DSN CLUSTERS ENGINE_RELEASE

One cluster's engine then runs until the input ends.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import sys
from collections.abc import Mapping
from datetime import time
from pathlib import Path
from uuid import UUID, uuid4

import django
import psycopg

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

from allauth.account.models import EmailAddress  # noqa: E402 - settings first
from django.conf import settings  # noqa: E402
from django.db import transaction  # noqa: E402
from django.test import Client  # noqa: E402
from django.urls import reverse  # noqa: E402

from billing.enums import BudgetAction, BudgetBasis  # noqa: E402
from billing.models import Plan, ServiceRules  # noqa: E402
from billing.pricing.periods import Period  # noqa: E402
from billing.pricing.thresholds import BudgetRules, Threshold  # noqa: E402
from billing.services import budgets  # noqa: E402
from billing.services.invoicing import corrections, drafts  # noqa: E402
from console.manual.pages import INDEX  # noqa: E402
from console.urls import urlpatterns  # noqa: E402
from provisioning.models import Backup, Cluster, Operation  # noqa: E402
from provisioning.services import access  # noqa: E402
from provisioning.services.starting_prices import publish_starting_prices  # noqa: E402
from tenants import services, tokens  # noqa: E402
from tenants.actor import Actor, PrincipalKind  # noqa: E402
from tenants.db_time import database_now  # noqa: E402
from tenants.models import Departure, IdentityProvider, Membership, User  # noqa: E402
from tenants.roles import Permission, Role, permissions_of  # noqa: E402
from tenants.services import device_codes, trust_rules  # noqa: E402
from tenants.services.federation.domains import add_domain  # noqa: E402
from tenants.services.federation.scim_tokens import create_token  # noqa: E402
from tenants.services.groups import create_group  # noqa: E402
from tenants.services.webhooks.subscriptions import create_webhook  # noqa: E402
from tools.bench.api_inside.inputs import make_callers  # noqa: E402
from tools.bench.seeds.organization import fill  # noqa: E402
from tools.bench.seeds.view import find_view_pages, running_engine  # noqa: E402

MEMBERS, CREDENTIALS = 20, 5
# These need an engine's keys, a log archive, pending maintenance, a closure or the demo.
# The root only redirects, and files are no pages.
_LEFT_OUT = re.compile(
    r"/view(/|$)|/point-in-time|/archive/range|/maintenance/ID|^/closures/|^/mailbox$|^/$|/pdf$|/xml$|csv$"
    r"|^/plan/change/"
)
_ACCOUNT_PAGES = ("account_email", "account_change_password", "mfa_index", "usersessions_list")
_HISTORY = """
INSERT INTO provisioning_operationstep (id, position, kind, state, waits_for, started_at, finished_at, attempts,
    operation_id, organization_id)
SELECT gen_random_uuid(), p, 'start', 'done', '', started_at, finished_at, 1, id, organization_id
FROM provisioning_operation, generate_series(1, 4) AS p;

INSERT INTO tenants_auditevent (id, at, actor_kind, actor_id, actor_label, source_address, request_id, action,
    target_kind, target_id, changes, organization_id)
SELECT gen_random_uuid(), created_at, 'person', '', 'person@example.com', '192.0.2.7', '', 'cluster.update_requested',
    'cluster', id::text, '{"is_protected": [false, true]}', organization_id
FROM provisioning_cluster, generate_series(1, 5);

ANALYZE
"""


def _sign_in(organization: UUID) -> Client:
    """Give the owner a password and a confirmed address, as after a sign-up. Return a signed-in client."""
    owner = Membership.objects.get(organization_id=organization).user
    owner.set_password(secrets.token_hex())
    owner.save()
    EmailAddress.objects.create(user=owner, email=owner.email, verified=True, primary=True)
    client = Client(headers={"Host": "localhost"})
    client.force_login(owner)
    return client


@transaction.atomic
def _add_rows(organization: UUID) -> tuple[dict[str, object], dict[str, object]]:
    """Add members and credentials. Return the values for the routes, and those that differ for API credentials."""
    owner = Membership.objects.get(organization_id=organization).user
    actor = Actor(PrincipalKind.PERSON, str(owner.pk), owner.email, organization, permissions_of(Role.OWNER))
    users = [User.objects.create_user(email=f"member-{number}@example.com") for number in range(MEMBERS)]
    members = [Membership.objects.create(organization_id=organization, user=user, role=Role.ADMIN) for user in users]
    invitation = services.invite_member(
        actor=actor, email="guest@example.com", role=Role.VIEWER, member_limit=lambda _organization: 2 * MEMBERS
    )
    backup = Backup.objects.for_organization(organization).latest("created_at")
    credentials = [
        access.create_credential(actor=actor, cluster_id=backup.cluster_id, name=f"worker {number}").credential
        for number in range(CREDENTIALS)
    ]
    for_api = services.create_credential(actor=actor, name="script", scopes=[Permission.CLUSTERS_READ]).credential
    rules = [
        trust_rules.add_rule(actor=actor, credential=it, issuer="https://issuer.test", claims={"sub": "worker"})
        for it in (credentials[0], for_api)
    ]
    device = device_codes.find_request(actor, device_codes.start(scopes=(), source_address="192.0.2.1")[1])
    webhook, _ = create_webhook(
        actor=actor, name="on-call", url="https://receiver.test", events=["backup.failed"], is_paused=True
    )
    IdentityProvider.objects.create(
        organization_id=organization, name="Corp", protocol="oidc", issuer="https://id.test"
    )
    departure = Departure.objects.create(
        pk=uuid4(), organization_id=organization, email="leaver@corp.example", item_ids=[for_api.pk]
    )
    values: dict[str, object] = {
        "cluster_id": backup.cluster_id,
        "invoice_id": _add_billing(actor),
        "domain_id": add_domain(actor=actor, name="corp.example").pk,
        "scim_token_id": create_token(actor=actor, name="Directory")[0].pk,
        "group_id": create_group(actor=actor, name="Sales").pk,
        "departure_id": departure.pk,
        "hook_id": webhook.pk,
        "login_id": device_codes.confirm(actor=actor, request=device).pk,
        "rule_id": rules[0].pk,
        "backup_id": backup.pk,
        "operation_id": Operation.objects.get(cluster_id=backup.cluster_id).pk,
        "membership_id": members[0].pk,
        "invitation_id": invitation.pk,
        "token": tokens.invitation_token(invitation.pk, invitation.expires_at),
        "credential_id": credentials[0].pk,
        "secret_id": credentials[0].secrets.get(rule=None).pk,
    }
    return values, {"credential_id": for_api.pk, "secret_id": for_api.secrets.get(rule=None).pk, "rule_id": rules[1].pk}


def _add_billing(actor: Actor) -> UUID:
    """Add prices, a budget with an open question, and last month's invoice. Return that invoice's id."""
    publish_starting_prices(currency=settings.BILLING_CURRENCY)
    now = database_now()
    thresholds = (Threshold(80, BudgetBasis.SPENT, BudgetAction.ASK),)
    rules = BudgetRules(50_000, settings.BILLING_CURRENCY, thresholds, time(20), time(7), "UTC")
    budgets.save_budget(actor=actor, rules=rules, now=now).thresholds.update(fired_at=now)
    period, organization = Period.at(now).previous, actor.organization
    corrections.add_adjustment(actor=actor, organization_id=organization, amount=1, reason="Help", now=period.since)
    (draft,) = drafts.write_drafts(organization_ids=[organization], period=period, now=now, review_until=now)
    ServiceRules.objects.create(
        terms_url="https://seller.example/terms", terms_version="1", support_email="help@seller.example"
    )
    Plan.objects.update(is_offered=True)
    return draft.pk


def _paths(values: Mapping[str, object], api_values: Mapping[str, object]) -> dict[str, str]:
    """Return a path for each route of the console, so that a new page is measured without a change here."""
    paths = {path: path for path in (*map(reverse, _ACCOUNT_PAGES), "/find?q=orders-99", "/find?q=nothing")}
    for pattern in urlpatterns:
        route = "/" + re.sub(r"<.*?>", "ID", str(pattern.pattern))
        if not _LEFT_OUT.search(route):
            given = {**values, **api_values} if route.startswith("/api-credentials") else values
            given = {"name": INDEX, **given}
            arguments = {name: given[name] for name in pattern.pattern.converters}
            paths[route] = reverse(f"console:{pattern.name}", kwargs=arguments)
    paths["/plan/change"] += "?plan=free"
    return paths


def main() -> None:
    """Seed and print."""
    organization = UUID(make_callers(1)[0].organization)
    client = _sign_in(organization)
    with psycopg.connect(sys.argv[1]) as database:
        fill(database, organization, int(sys.argv[2]))
        database.execute(_HISTORY)
    cookie = f"{settings.SESSION_COOKIE_NAME}={client.cookies[settings.SESSION_COOKIE_NAME].value}"
    values, api_values = _add_rows(organization)
    cluster = Cluster.objects.get(pk=str(values["cluster_id"]))
    with running_engine(Path(sys.argv[3]), cluster):
        pages = _paths(values, api_values) | find_view_pages(client, cluster)
        print(json.dumps({"cookie": cookie, "pages": pages}), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
