"""A credential's trust rules, and the exchange of another issuer's token for ours (RFC 8693).

The callers of the functions that take a credential have checked the actor's right to it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Collection, Mapping
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet
from django.db.models.functions import Now

from common.errors import InvalidRequest, NotFound
from tenants import audit, outbound, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.errors import CredentialLimit
from tenants.models import Credential, TrustRule
from tenants.services.revocations import revoke_tokens
from tenants.tokens import outside
from tenants.tokens.issuer_keys import read_key_set
from tenants.tokens.issuing import issue_for

MAX_RULES = 10
MAX_CLAIMS = 10
MAX_TEXT_LENGTH = 500
TOKEN_SECONDS = 900
_GENERAL_CLAIMS = {"iss", "aud", "exp", "nbf", "iat", "jti"}
# Anybody gets tokens from these issuers, and a name there can pass to another owner.
_ID_CLAIMS = {
    "token.actions.githubusercontent.com": ("repository_id", "repository_owner_id"),
    "gitlab.com": ("project_id", "namespace_id"),
}


def exchange_token(
    *,
    client_id: str,
    token: str,
    audience: str,
    scopes: Collection[str],
    source_address: str,
    throttle: Callable[[str], None],
) -> tokens.IssuedToken:
    """Do what `tokens.issue_token` does, for a token that a trust rule accepts."""
    secret, subject = outside.authenticate(client_id, token)
    throttle(str(secret.pk))
    issued = issue_for(secret, audience, scopes, source_address, min(TOKEN_SECONDS, settings.TOKEN_LIFETIME_SECONDS))
    credential = secret.credential
    audit.record_once(
        Actor(PrincipalKind.CREDENTIAL, str(credential.pk), credential.name, source_address=source_address),
        action="credential.token_exchanged",
        target=credential,
        changes={"issuer": (None, secret.rule.issuer), "subject": (None, subject)},
        within=timedelta(hours=1),
    )
    return issued


def rules_of(credential: Credential) -> QuerySet[TrustRule]:
    """Return a credential's rules."""
    return TrustRule.objects.filter(stand_in__credential=credential, stand_in__revoked_at=None).select_related(
        "stand_in"
    )


def find_rule(credential: Credential, rule_id: UUID) -> TrustRule:
    """Return one of them. Raises `NotFound`."""
    if (rule := rules_of(credential).filter(pk=rule_id).first()) is None:
        raise NotFound("This credential has no such trust rule.")
    return rule


def add_rule(*, actor: Actor, credential: Credential, **fields: Any) -> TrustRule:
    """Add a rule to a locked credential. Raises `CredentialLimit`, `InvalidRequest`."""
    if rules_of(credential).count() >= MAX_RULES:
        raise CredentialLimit(f"A credential can have {MAX_RULES} trust rules. Delete one first.", limit=MAX_RULES)
    rule = TrustRule(organization_id=credential.organization_id, **fields)
    _clean(rule)
    rule.stand_in = credential.secrets.create(
        organization_id=rule.organization_id, prefix=f"rule {tokens.random_text(7)}"
    )
    rule.save(force_insert=True)
    audit.record(
        actor, action="credential.trust_rule_added", target=credential, changes={"rule": (None, _describe(rule))}
    )
    return rule


def change_rule(*, actor: Actor, credential: Credential, rule_id: UUID, **fields: Any) -> TrustRule:
    """Change a rule of a locked credential. That revokes its tokens, unless it only gains a key."""
    rule = find_rule(credential, rule_id)
    before, workloads, jwks = _describe(rule), (rule.issuer, rule.audience, rule.claims), rule.jwks
    for name, value in fields.items():
        setattr(rule, name, value)
    _clean(rule)
    if (after := _describe(rule)) != before:
        rule.save()
        keeps_keys = jwks and rule.jwks and all(it in rule.jwks["keys"] for it in jwks["keys"])
        if not keeps_keys or workloads != (rule.issuer, rule.audience, rule.claims):
            revoke_tokens(credential, rule_id)
        audit.record(
            actor, action="credential.trust_rule_changed", target=credential, changes={"rule": (before, after)}
        )
    return rule


def delete_rule(*, actor: Actor, credential: Credential, rule_id: UUID) -> None:
    """Delete a rule of a locked credential, and revoke its tokens."""
    rule = find_rule(credential, rule_id)
    credential.secrets.filter(pk=rule_id).update(revoked_at=Now())
    revoke_tokens(credential, rule_id)
    audit.record(
        actor, action="credential.trust_rule_deleted", target=credential, changes={"rule": (_describe(rule), None)}
    )
    rule.delete()


def _describe(rule: TrustRule) -> str:
    keys = rule.jwks and hashlib.sha256(json.dumps(rule.jwks, sort_keys=True).encode()).hexdigest()[:16]
    claims = json.dumps({**rule.claims, "iss": rule.issuer, "aud": rule.audience}, sort_keys=True, ensure_ascii=False)
    return f"{claims} with the key set {keys}" if keys else claims


def _clean(rule: TrustRule) -> None:
    rule.issuer = _clean_text(rule.issuer, "issuer").removesuffix("/.well-known/openid-configuration")
    rule.audience = _clean_text(rule.audience or settings.API_URL, "audience")
    if rule.issuer.rstrip("/") in (settings.API_URL, *settings.FORMER_API_URLS):
        raise InvalidRequest("Flowplane's own tokens cannot be exchanged. Name another issuer.", field="issuer")
    if rule.jwks is None:
        outbound.clean_url(rule.issuer, field="issuer")
    else:
        try:
            rule.jwks = {"keys": read_key_set(rule.jwks)}
        except ValueError as error:
            raise InvalidRequest(str(error), field="jwks") from None
    rule.claims = _clean_claims(rule.issuer, rule.claims)


def _clean_claims(issuer: str, given: Mapping[str, str]) -> dict[str, str]:
    claims = {_clean_text(name, "claims"): _clean_text(value, "claims") for name, value in given.items()}
    ids = _ID_CLAIMS.get(issuer.removeprefix("https://").partition("/")[0])
    if not 1 <= len(claims) <= MAX_CLAIMS:
        problem = f"Name 1 to {MAX_CLAIMS} claims, such as sub. Without one, all of the issuer's users would get in."
    elif len(claims) < len(given):
        problem = "Name each claim once."
    elif general := _GENERAL_CLAIMS & claims.keys():
        problem = f"The claim {min(general)} identifies no workload. Remove it."
    elif any("*" in value for value in claims.values()):
        problem = "Claims must match exactly, so * is no wildcard. Leave that claim out, or add a rule for each value."
    elif ids and claims.keys().isdisjoint(ids):
        problem = f"Add the claim {' or '.join(ids)}. At this issuer, a name can pass to another owner."
    else:
        return claims
    raise InvalidRequest(problem, field="claims")


def _clean_text(text: str, field: str) -> str:
    text = text.strip()
    if not (0 < len(text) <= MAX_TEXT_LENGTH and text.isprintable()):
        raise InvalidRequest(f"Use 1 to {MAX_TEXT_LENGTH} characters, and no invisible ones.", field=field)
    return text
