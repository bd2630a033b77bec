"""Operators with certain roles, their clients, and their actions."""

from django.urls import reverse

from provisioning.services.operator.actions import ACTIONS, perform
from tenants.actor import Actor, PrincipalKind
from tenants.roles import OperatorRole
from tests.conftest import RestClient, WebClient
from tests.factories import make_user, record_session, sign_in_with_factor

ALL_ROLES = ("support", "fleet", "billing")


def sign_in(*roles):
    """Return the browser of a new operator, who is its `user`."""
    client = WebClient()
    client.user = make_user(is_staff=True, operator_roles=list(roles))
    sign_in_with_factor(client, client.user)
    record_session(client, client.user)
    return client


def ask_for_token(site, *roles, days=1):
    return site.post(reverse("admin:tenants_operatortoken_add"), {"name": "script", "roles": roles, "days": days})


def token_client(site, *roles):
    client = RestClient()
    client.credentials(HTTP_AUTHORIZATION=f"Bearer {ask_for_token(site, *roles).context['token']}")
    return client


def act(key, row, **arguments):
    (action,) = (action for action in ACTIONS if action.key == key)
    actor = Actor(PrincipalKind.OPERATOR, "op", "operator@example.com", operator_roles=frozenset(OperatorRole))
    return perform(action, actor=actor, target_id=row.pk, **{"reason": "Sends spam.", **arguments})
