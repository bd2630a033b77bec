"""Credentials for the REST API and for clusters.

`audience_id` is None for the REST API, or a cluster's audience. A caller that passes it finds only the credentials of
that audience. `enforces_scopes` says whether the cluster's release does.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import F, Q
from django.db.models.functions import Now, Upper

from common.errors import EntitlementExceeded, InvalidRequest, NotFound
from flowplane_shared.job_types import LIMITED_SCOPE
from tenants import audit, cluster_scopes, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.audit import Changes
from tenants.db_time import database_now
from tenants.errors import CredentialLimit, NameTaken
from tenants.limits import Limits
from tenants.models import Audience, Credential, CredentialSecret
from tenants.naming import clean_name
from tenants.roles import ADMIN_SCOPES, API_SCOPES, Permission
from tenants.scoping import OrganizationQuerySet
from tenants.selectors import UNSET, Unset
from tenants.services import delegation
from tenants.services.grants import end_lapsed_grants
from tenants.services.limits import save_limits
from tenants.services.organizations import lock_organization
from tenants.services.revocations import revoke_job_type_lists, revoke_tokens

# Rotation needs exactly two secrets: the old and the new.
MAX_ACTIVE_SECRETS = 2
MAX_API_CREDENTIALS = 20


@dataclass(frozen=True, slots=True)
class NewSecret:
    """A new secret in plain text, which is available only at creation. Empty for a credential without one."""

    credential: Credential
    secret: str = field(repr=False)
    secret_row: CredentialSecret | None

    @property
    def prefix(self) -> str:
        """The part that may be shown again."""
        return self.secret[: tokens.SECRET_PREFIX_LENGTH]


@transaction.atomic
def create_credential(
    *,
    actor: Actor,
    name: str,
    audience_id: UUID | None = None,
    scopes: Iterable[str] = (),
    expires_at: datetime | None = None,
    limit: int | None = None,
    enforces_scopes: bool = True,
    limits: Limits | None = None,
    has_secret: bool = True,
) -> NewSecret:
    """Create a credential with its first secret, or without one for trust rules.

    Args:
        scopes: for the REST API, permissions that the actor has itself. For a cluster, see `cluster_scopes`.
        limit: how many active credentials the plan allows for a cluster; None means `MAX_API_CREDENTIALS` for the
            REST API, and no limit for a cluster.

    Raises:
        InvalidName, InvalidRequest: the name, a scope, or an expiry that has passed.
        NameTaken: another active credential of the same audience has the name.
        EntitlementExceeded: the limit is reached.
        NotFound: the actor's organization has no such cluster, or it is deleted.
        NotPermitted.
    """
    _require_writer(actor, audience_id)
    cleaned = clean_name(name)
    if audience_id is None:
        delegation.refuse_login(actor)
        granted = _clean_api_scopes(actor, scopes)
    else:
        granted = cluster_scopes.choose_scopes(actor, list(scopes), enforces_scopes=enforces_scopes)
    _require_future(expires_at)
    creator = delegation.lock_acting_credential(actor) if audience_id is None else None
    delegation.require_expiry_within(creator, expires_at)
    _lock_parent(actor, audience_id)
    _require_below_limit(actor, audience_id, limit)
    _require_unique_name(actor, audience_id, cleaned)
    credential = Credential.objects.create(
        organization_id=actor.organization,
        audience_id=audience_id,
        name=cleaned,
        client_id=tokens.new_client_id(),
        scopes=granted,
        created_by=actor.label,
        parent_id=creator.pk if creator else None,
        expires_at=expires_at,
    )
    audit.record(
        actor,
        action="credential.created",
        target=credential,
        changes={
            "name": (None, cleaned),
            "scopes": (None, granted),
            "expires_at": (None, expires_at),
            **save_limits(credential, limits),
        },
    )
    return _create_secret(credential) if has_secret else NewSecret(credential, "", None)


@transaction.atomic
def add_secret(
    *, actor: Actor, credential_id: UUID, audience_id: UUID | Unset | None = UNSET, enforces_scopes: bool = True
) -> NewSecret:
    """Add a second secret, so that clients can switch to it before the first is revoked.

    Raises:
        CredentialLimit: two secrets are already active.
        NotFound, NotPermitted.
    """
    credential = lock_for_granting(actor, credential_id, audience_id, enforces_scopes=enforces_scopes)
    if credential.secrets.filter(revoked_at=None).exclude(digest="").count() >= MAX_ACTIVE_SECRETS:
        raise CredentialLimit(
            f"This credential already has the maximum of {MAX_ACTIVE_SECRETS} active secrets. Revoke the older one "
            "first.",
            limit=MAX_ACTIVE_SECRETS,
        )
    created = _create_secret(credential)
    audit.record(
        actor,
        action="credential.secret_added",
        target=credential,
        changes={"secret_prefix": (None, created.prefix)},
    )
    return created


@transaction.atomic
def revoke_secret(
    *, actor: Actor, credential_id: UUID, secret_id: UUID, audience_id: UUID | Unset | None = UNSET
) -> None:
    """Revoke one secret immediately. Idempotent. Raises `NotFound`, `NotPermitted`."""
    credential = _lock_live(actor.for_revoking(), credential_id, audience_id)
    secret = credential.secrets.filter(pk=secret_id).first()
    if secret is None:
        raise NotFound("This credential has no such secret.")
    if secret.revoked_at is None:
        credential.secrets.filter(pk=secret_id).update(revoked_at=Now())
        revoke_tokens(credential, secret_id)
        audit.record(
            actor,
            action="credential.secret_revoked",
            target=credential,
            changes={"secret_prefix": (secret.prefix, None)},
        )


@transaction.atomic
def update_credential(
    *,
    actor: Actor,
    credential_id: UUID,
    audience_id: UUID | Unset | None = UNSET,
    name: str | None = None,
    is_disabled: bool | None = None,
    expires_at: datetime | Unset | None = UNSET,
    limits: Limits | Unset | None = UNSET,
    scopes: Iterable[str] | None = None,
    enforces_scopes: bool = True,
) -> Credential:
    """Rename, disable or enable a credential, or change its limits or its expiry (None: never).

    A cluster's credential can get other `scopes`. Losing one revokes its tokens, as disabling does.

    Raises:
        InvalidName, InvalidRequest, NameTaken, NotFound, NotPermitted.
    """
    credential = _lock_live(actor, credential_id, audience_id)
    changes: dict[str, tuple[object, object]] = {}
    grants_more = False
    if (
        scopes is not None
        and credential.audience_id
        and (names := cluster_scopes.clean_names(scopes)) != credential.scopes
    ):
        changes["scopes"] = (credential.scopes, names)
        grants_more = _change_cluster_scopes(credential, names)
    if name is not None and (cleaned := clean_name(name)) != credential.name:
        _lock_parent(actor, credential.audience_id)
        _require_unique_name(actor, credential.audience_id, cleaned)
        changes["name"], credential.name = (credential.name, cleaned), cleaned
    if is_disabled is not None and is_disabled != (credential.disabled_at is not None):
        changes["is_disabled"] = (not is_disabled, is_disabled)
        credential.disabled_at = database_now() if is_disabled else None
        grants_more |= not is_disabled
        if is_disabled:
            revoke_tokens(credential)
    if not isinstance(expires_at, Unset) and expires_at != credential.expires_at:
        _require_future(expires_at)
        grants_more |= expires_at is None or expires_at > (credential.expires_at or expires_at)
        changes["expires_at"], credential.expires_at = (credential.expires_at, expires_at), expires_at
    if not isinstance(limits, Unset):
        before = Limits.from_json(credential.limits)
        grants_more |= before is not None and not before.includes(limits)
        changes |= save_limits(credential, limits)
    if "expires_at" in changes and credential.audience_id is None:
        delegation.require_expiry_within(delegation.lock_acting_credential(actor), credential.expires_at)
    if grants_more:
        _keep_within_rights(actor, credential, enforces_scopes=enforces_scopes)
    _save_changes(actor, credential, changes)
    _end_grants_of(credential)
    for child in _lock_children(credential):
        if is_disabled:
            update_credential(actor=actor, credential_id=child.pk, is_disabled=True)
        if "expires_at" in changes and delegation.outlives(child.expires_at, credential):
            update_credential(actor=actor, credential_id=child.pk, expires_at=credential.expires_at)
    return credential


@transaction.atomic
def revoke_credential(*, actor: Actor, credential_id: UUID, audience_id: UUID | Unset | None = UNSET) -> None:
    """Permanently revoke a credential, so that it gets no new tokens. Raises `NotFound`, `NotPermitted`.

    Its REST API tokens stop working immediately, and those for an engine once that has got the revocation.
    """
    credential = _lock_live(actor.for_revoking(), credential_id, audience_id)
    credential.secrets.filter(revoked_at=None).update(revoked_at=Now())
    credential.revoked_at = database_now()
    credential.save(update_fields=["revoked_at"])
    revoke_tokens(credential)
    if credential.is_limited_to_job_types:
        revoke_job_type_lists(credential, choose_list_revision(credential))
    audit.record(actor, action="credential.revoked", target=credential, changes={"name": (credential.name, None)})
    _end_grants_of(credential)
    for child in _lock_children(credential):
        revoke_credential(actor=actor, credential_id=child.pk)


def lock_for_granting(
    actor: Actor, credential_id: UUID, audience_id: UUID | Unset | None, *, enforces_scopes: bool = True
) -> Credential:
    """Lock a credential to which the actor may add a secret or a trust rule. Raises `NotFound`, `NotPermitted`."""
    credential = _lock_live(actor, credential_id, audience_id)
    _keep_within_rights(actor, credential, enforces_scopes=enforces_scopes)
    return credential


def lock_for_revoking(actor: Actor, credential_id: UUID, audience_id: UUID | None) -> Credential:
    """Lock a credential from which the actor may take one away. Raises `NotFound`, `NotPermitted`."""
    return _lock_live(actor.for_revoking(), credential_id, audience_id)


# --- Job types: for provisioning, which brings their list to the cluster ---------------------------------------------


def choose_list_revision(credential: Credential) -> int:
    """Return a revision above those of a credential's lists. As a time, it also exceeds any that a restore has lost."""
    return max(int(database_now().timestamp() * 1000), credential.job_types_revision + 1)


def list_limited_clients(credential: Credential) -> list[str]:
    """Return the client ids of the credentials of the same cluster that are limited to job types."""
    rows = Credential.objects.for_organization(credential.organization_id).filter(
        Q(audience_id=credential.audience_id), revoked_at=None, scopes__contains=[LIMITED_SCOPE]
    )
    return list(rows.values_list("client_id", flat=True))


@transaction.atomic
def confirm_job_types(
    actor: Actor, credential: Credential, scopes: list[str], revision: int
) -> dict[str, tuple[object, object]]:
    """Limit a credential whose cluster has stored its list with this revision, and return the changes for the audit.

    Raises:
        NotFound, NotPermitted.
    """
    locked = _lock_live(actor, credential.pk, credential.audience_id)
    changes: dict[str, tuple[object, object]] = {}
    # Scopes that this request does not change must not undo somebody else's change during the call to the cluster.
    if scopes not in (credential.scopes, locked.scopes):
        changes["scopes"] = (locked.scopes, scopes)
        _change_cluster_scopes(locked, scopes)
    revoke_job_type_lists(locked, revision)
    return changes


@transaction.atomic
def record_list_revision(credential: Credential, revision: int) -> None:
    """Revoke a credential's lists from before the one that its cluster has shown."""
    revoke_job_type_lists(Credential.objects.select_for_update().get(pk=credential.pk), revision)


# --- Audiences: for provisioning, which has already authorized the actor ----------------------------------------------


def open_audience(*, organization_id: UUID, audience_id: UUID | None = None, token_version: int = 1) -> Audience:
    """Create the audience of a new cluster, with the cluster's id as `audience_id` or with a random id.

    An adopted cluster passes the `token_version` that its engine already expects.
    """
    return Audience.objects.create(
        pk=audience_id or uuid4(), organization_id=organization_id, token_version=token_version
    )


@transaction.atomic
def increment_token_version(audience_id: UUID) -> int:
    """Increment and return the token version. New tokens then open no engine that was started before."""
    Audience.objects.filter(pk=audience_id).update(token_version=F("token_version") + 1, oldest_running_version=None)
    return Audience.objects.values_list("token_version", flat=True).get(pk=audience_id)


def set_audience_suspended(audience_id: UUID, *, is_suspended: bool) -> None:
    """Refuse a cluster's tokens during an operator's suspension, or issue them again."""
    Audience.objects.filter(pk=audience_id).update(is_suspended=is_suspended)


def close_audience(audience_id: UUID) -> None:
    """Stop issuing tokens for a deleted cluster. Idempotent."""
    Audience.objects.filter(pk=audience_id, closed_at=None).update(closed_at=Now())


# --- Signing keys -----------------------------------------------------------------------------------------------------


def ensure_signing_key() -> None:
    """Create the installation's first signing key unless there is one. Needs the system role."""
    tokens.ensure_signing_key()


@transaction.atomic
def rotate_signing_key(*, actor: Actor, revoke_old: bool = False) -> None:
    """Publish a new signing key, which becomes active once every engine has had time to load it.

    With `revoke_old`, it is active immediately and tokens signed by older keys are invalid. Needs the system role.
    """
    key = tokens.rotate_signing_key(revoke_old=revoke_old)
    audit.record(
        actor,
        action="signing_key.rotated",
        target=key,
        changes={"activates_at": (None, key.activates_at), "withdraw": (None, revoke_old)},
    )


# --- Validation -------------------------------------------------------------------------------------------------------


def _require_writer(actor: Actor, audience_id: UUID | None) -> None:
    actor.require(Permission.API_CREDENTIALS_WRITE if audience_id is None else Permission.CREDENTIALS_WRITE)


def _keep_within_rights(actor: Actor, credential: Credential, *, enforces_scopes: bool) -> None:
    """Narrow a credential whose use the actor extends but could not have granted, or raise `NotPermitted`."""
    if credential.audience_id is not None:
        if enforces_scopes and not credential.scopes and (scopes := cluster_scopes.find_narrowing(actor)):
            # Its tokens stay valid, because a rotation must not interrupt clients.
            credential.scopes = scopes
            credential.save(update_fields=["scopes"])
            audit.record(actor, action="credential.changed", target=credential, changes={"scopes": ([], scopes)})
        cluster_scopes.require_grantable(actor, credential.scopes, enforces_scopes=enforces_scopes)
    else:
        delegation.refuse_login(actor)


def _change_cluster_scopes(credential: Credential, scopes: list[str]) -> bool:
    """Return whether the credential has gained a scope."""
    before, credential.scopes = set(credential.scopes or cluster_scopes.CLUSTER_SCOPES), scopes
    credential.save(update_fields=["scopes"])
    if _needs_scopes_enforced(credential):
        credential.secrets.update(digest=Upper("digest"))
    if before - set(scopes):
        revoke_tokens(credential)
    if LIMITED_SCOPE in before and LIMITED_SCOPE not in scopes:
        revoke_job_type_lists(credential, choose_list_revision(credential))
    return bool(set(scopes) - before)


def _needs_scopes_enforced(credential: Credential) -> bool:
    """See `CredentialSecret.digest`."""
    scopes = credential.scopes
    return bool(credential.audience_id and scopes) and not cluster_scopes.covers_earlier_releases(scopes)


def _clean_api_scopes(actor: Actor, scopes: Iterable[str]) -> list[str]:
    requested = sorted(set(scopes))
    available = sorted(API_SCOPES & actor.permissions)
    if actor.kind is PrincipalKind.CREDENTIAL:
        available.remove(Permission.API_CREDENTIALS_WRITE)
    if refused := [name for name in requested if name not in available]:
        raise InvalidRequest(
            f"“{refused[0]}” is not a scope that you can grant. Choose from: {', '.join(available)}.", field="scopes"
        )
    if not requested:
        raise InvalidRequest(f"Choose at least one scope. Available: {', '.join(available)}.", field="scopes")
    return requested


def _require_future(expires_at: datetime | None) -> None:
    if expires_at is not None and expires_at <= database_now():
        raise InvalidRequest("The expiry must be in the future.", field="expires_at")


def _lock_parent(actor: Actor, audience_id: UUID | None) -> None:
    """Lock the audience or organization until the transaction ends, so that its credential count stays accurate."""
    if audience_id is None:
        lock_organization(actor.organization)
        return
    audiences = Audience.objects.for_organization(actor.organization).filter(closed_at=None)
    if not audiences.select_for_update().filter(pk=audience_id).exists():
        raise NotFound("There is no such cluster in this organization.")


def _require_below_limit(actor: Actor, audience_id: UUID | None, limit: int | None) -> None:
    allowed = MAX_API_CREDENTIALS if limit is None and audience_id is None else limit
    if allowed is None:
        return
    used = _live(actor, audience_id).count()
    if used >= allowed:
        advice = " The page “Plan” has your plan’s limits." if audience_id else ""
        raise EntitlementExceeded(
            f"The limit of {allowed} credentials has been reached. Revoke one that you no longer need.{advice}",
            limit=allowed,
            used=used,
        )


def _require_unique_name(actor: Actor, audience_id: UUID | None, name: str) -> None:
    if _live(actor, audience_id).filter(name=name).exists():
        raise NameTaken(f"A credential named “{name}” already exists. Choose another name.", field="name")


def _live(actor: Actor, audience_id: UUID | None) -> OrganizationQuerySet[Credential]:
    return Credential.objects.for_organization(actor.organization).filter(Q(audience_id=audience_id), revoked_at=None)


def _end_grants_of(credential: Credential) -> None:
    if not ADMIN_SCOPES.isdisjoint(credential.scopes):
        end_lapsed_grants(credential.organization_id)


def _lock_children(credential: Credential) -> list[Credential]:
    """Return the API credentials that this one has created. They end with it."""
    rows = Credential.objects.for_organization(credential.organization_id).filter(revoked_at=None)
    return [] if credential.audience_id else list(rows.select_for_update().filter(parent_id=credential.pk))


def _lock_live(actor: Actor, credential_id: UUID, audience_id: UUID | Unset | None) -> Credential:
    if audience_id is None:
        # Before its child, in the same order as its own revocation.
        delegation.lock_acting_credential(actor)
    rows = Credential.objects.for_organization(actor.organization).filter(revoked_at=None)
    if not isinstance(audience_id, Unset):
        rows = rows.filter(Q(audience_id=audience_id))
    credential = rows.select_for_update().filter(pk=credential_id).first()
    if credential is None:
        raise NotFound("There is no such credential.")
    _require_writer(actor, credential.audience_id)
    if credential.audience_id is None:
        delegation.require_control(actor, credential)
    return credential


def _create_secret(credential: Credential) -> NewSecret:
    secret = tokens.new_secret()
    digest = tokens.digest(secret)
    row = CredentialSecret.objects.create(
        id=uuid4(),
        organization_id=credential.organization_id,
        credential=credential,
        prefix=secret[: tokens.SECRET_PREFIX_LENGTH],
        digest=digest.upper() if _needs_scopes_enforced(credential) else digest,
        pepper_id=tokens.current_pepper_id(),
    )
    return NewSecret(credential, secret, row)


def _save_changes(actor: Actor, credential: Credential, changes: Changes) -> None:
    if changes:
        credential.save(update_fields=["name", "disabled_at", "expires_at"])
        audit.record(actor, action="credential.changed", target=credential, changes=changes)
