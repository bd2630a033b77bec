"""How the audit page names the target of an event, and where it links to."""

from __future__ import annotations

from typing import Any, NamedTuple
from urllib.parse import urlencode

from django.urls import reverse

from provisioning.selectors.audit_targets import AuditedCluster
from tenants.actor import Actor
from tenants.roles import Permission

# A target's kind -> its noun, and the page that shows all of that kind.
KINDS = {
    "adjustment": ("Charge or credit", "invoices"),
    "backup": ("Backup", "backups"),
    "billingaccount": ("Billing details", "billing_details"),
    "budget": ("Budget", "budget"),
    "cluster": ("Cluster", "clusters"),
    "credential": ("Credential", "api_credentials"),
    "departure": ("Former member", "departures"),
    "domain": ("Domain", "company_sign_in"),
    "identityprovider": ("Identity provider", "company_sign_in"),
    "invitation": ("Invitation", "members"),
    "invoice": ("Invoice", "invoices"),
    "leftover": ("Orphan", "clusters"),
    "limitexception": ("Limits", "organization"),
    "login": ("Login", "logins"),
    "membergroup": ("Group", "groups"),
    "membership": ("Member", "members"),
    "operation": ("Operation", "operations"),
    "organization": ("Organization", "organization"),
    "payer": ("Payment method", "billing_payment"),
    "payment": ("Payment", "billing_payment"),
    "pricebook": ("Prices", "billing_prices"),
    "redemption": ("Coupon", "billing_prices"),
    "scimtoken": ("SCIM token", "scim"),
    "scimuser": ("Directory user", "scim"),
    "subscription": ("Plan", "organization"),
    "user": ("Account", "members"),
    "webhook": ("Webhook", "webhooks"),
}
# The kinds whose objects each have a page, for as long as they exist.
_OWN_PAGES = {
    "backup": "backup",
    "cluster": "cluster",
    "credential": "api_credential",
    "invoice": "invoice",
    "membergroup": "group",
    "operation": "operation",
    "webhook": "webhook",
}


class TargetLink(NamedTuple):
    """A target. `url` is "" if it has no page that the reader can open."""

    text: str
    url: str


def link_target(actor: Actor, event: Any, found: tuple[str, bool] | None, cluster: AuditedCluster | None) -> TargetLink:
    """Describe an event's target, given its entry in `target_names` and its cluster."""
    kind = event.target_kind
    name, has_page = found or ("", False)
    noun, page = KINDS.get(kind, (kind.capitalize(), ""))
    text, arguments = f"{noun} {name}".strip(), []
    if kind in _OWN_PAGES:
        page, arguments = _OWN_PAGES[kind] if has_page else "", [event.target_id]
    if page and cluster and kind == "credential":
        page, arguments = "" if cluster.deleted_at else "credential", [cluster.id, event.target_id]
    if page == "scim" and Permission.SIGN_IN_WRITE not in actor.permissions:
        page = ""
    url = reverse(f"console:{page}", args=arguments) if page else ""
    return TargetLink(text, f"{url}?{urlencode({'search': name})}" if kind == "membership" and name else url)
