"""Records who has accepted which version of the terms of service."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from django.db.models.functions import Now

from billing.models import ServiceRules, TermsAcceptance
from billing.selectors.service import find_rules
from common.errors import Conflict
from tenants import audit
from tenants.actor import Actor
from tenants.models import Organization, User
from tenants.roles import Permission
from tenants.services import record_account_change
from tenants.services.organizations import organization_created


@transaction.atomic
def accept_for_account(*, actor: Actor, version: str) -> None:
    """Record a user's acceptance, which also covers the organizations that they go on to create. Raises `Conflict`."""
    rules = _get_rules_with(version)
    users = User.objects.filter(pk=actor.principal_id)
    users.update(terms_version=version, terms_accepted_at=Now())
    changes = {"version": (None, version), "url": (None, rules.terms_url)}
    record_account_change(actor=actor, user=users.get(), action="account.terms_accepted", changes=changes)


@transaction.atomic
def accept_terms(*, actor: Actor, version: str) -> None:
    """Record the owner's acceptance for the organization. Raises `Conflict`, `NotPermitted`."""
    actor.require(Permission.PLAN_WRITE)
    _record(actor, Organization.objects.get(pk=actor.organization), _get_rules_with(version))


def follow_new_organizations() -> None:
    """Let a new organization take over its founder's acceptance."""
    organization_created.connect(_take_over)


def _take_over(actor: Actor, organization: Organization, **_: Any) -> None:
    rules = find_rules()
    if rules and User.objects.filter(pk=actor.principal_id, terms_version=rules.terms_version).exists():
        _record(actor, organization, rules)


def _record(actor: Actor, organization: Organization, rules: ServiceRules) -> None:
    _, is_new = TermsAcceptance.objects.get_or_create(
        organization=organization, version=rules.terms_version, defaults={"url": rules.terms_url}
    )
    if is_new:
        changes = {"version": (None, rules.terms_version), "url": (None, rules.terms_url)}
        audit.record(actor, action="organization.terms_accepted", target=organization, changes=changes)


def _get_rules_with(version: str) -> ServiceRules:
    if (rules := find_rules()) is None:
        raise Conflict("This installation has no terms to accept.")
    if version != rules.terms_version:
        raise Conflict(f"The terms are now at version {rules.terms_version}. Read and accept those: {rules.terms_url}")
    return rules
