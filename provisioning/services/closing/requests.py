"""What an owner requests for their organization, and a person for their account. `kind` says which."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Literal, TypeAlias
from uuid import UUID

from django.db import transaction

from common.errors import InvalidRequest, NotPermitted
from provisioning.services.closing.export import stream_export
from provisioning.services.operator import closures
from provisioning.services.operator.run import ActionRun
from provisioning.services.operator.suspensions import lock_with_clusters
from tenants import audit, selectors
from tenants.actor import Actor, PrincipalKind
from tenants.errors import DEBT_REASON, OrganizationSuspended
from tenants.models import Membership, Organization, User
from tenants.roles import Permission, Role
from tenants.services.downloads import stream_while_permitted

SubjectKind: TypeAlias = Literal["organization", "account"]


def get_subject(actor: Actor, kind: SubjectKind) -> Organization | User:
    """Return the actor's organization or account. Raises `NotPermitted`."""
    if kind == "organization":
        return selectors.organization(actor)
    if actor.kind is not PrincipalKind.PERSON:
        raise NotPermitted("This needs a user’s own session, not a token or support access.")
    return User.objects.get(pk=actor.principal_id)


@transaction.atomic
def close(*, actor: Actor, kind: SubjectKind, typed_name: str = "", is_dry_run: bool = False) -> list[str]:
    """Open the undo window, and return what follows from it. A dry run needs no name, and changes nothing."""
    run = ActionRun(_authorize(actor, kind), "", is_dry_run, previews_clusters=False)
    subject = _lock(actor, kind)
    if not is_dry_run and typed_name.strip() != subject.name:
        raise InvalidRequest(f"This does not match. Type “{subject.name}” to close the {kind}.", field="typed_name")
    if isinstance(subject, User):
        closures.close_account(run, subject)
    elif subject.suspension_reason not in ("", DEBT_REASON):
        raise OrganizationSuspended.because(subject.suspension_reason)
    else:
        closures.close_organization(run, subject)
    action = "account.closure_requested" if kind == "account" else "organization.closure_requested"
    audit.record(run.actor, action=action, target=subject)
    transaction.set_rollback(is_dry_run)
    return run.notes


@transaction.atomic
def undo(*, actor: Actor, kind: SubjectKind) -> None:
    """Undo a closure in its undo window. Raises `Conflict`, `NotPermitted`."""
    run = ActionRun(_authorize(actor, kind), "", is_dry_run=False)
    subject = _lock(actor, kind)
    if isinstance(subject, User):
        closures.reopen_account(run, subject)
    else:
        closures.reopen_organization(run, subject)
    action = "account.closure_undone" if kind == "account" else "organization.closure_undone"
    audit.record(run.actor, action=action, target=subject)


def export(*, actor: Actor, kind: SubjectKind) -> Iterator[bytes]:
    """Record an export, and return its ZIP file. Rows are read while that is consumed. Raises `NotPermitted`."""
    actor = _authorize(actor, kind)
    subject = get_subject(actor, kind)
    audit.record(actor, action="account.exported" if kind == "account" else "organization.exported", target=subject)
    return stream_while_permitted(actor=actor, parts=stream_export(subject), authorize=partial(_authorize, kind=kind))


def _authorize(actor: Actor, kind: SubjectKind) -> Actor:
    if kind == "account":
        return replace(actor, organization_id=None)  # its events are no organization's business
    # Neither a suspension nor the closure itself keeps an owner from exporting or undoing.
    owner = actor.for_revoking()
    owner.require(Permission.ORGANIZATION_CLOSE)
    return owner


def _lock(actor: Actor, kind: SubjectKind) -> Organization | User:
    if kind == "account":
        return User.objects.select_for_update(no_key=True).get(pk=get_subject(actor, kind).pk)
    organization = lock_with_clusters(actor.organization)
    if not Membership.objects.filter(
        organization=organization, user=UUID(actor.principal_id), role=Role.OWNER
    ).exists():
        raise NotPermitted("Only the owner can do this, and you are no longer the owner.")
    return organization
