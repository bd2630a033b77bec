"""Numbers the revocations of a cluster's tokens, for `provisioning` to bring them to its engine.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

from datetime import UTC
from uuid import UUID

from django.db import transaction
from django.db.models import CharField, F, IntegerField, QuerySet, Value
from django.db.models.functions import Cast, Coalesce, Concat, Extract, Greatest, Now

from tenants.db_time import database_now
from tenants.models import Audience, Credential, CredentialSecret
from tenants.periodic import isolating

# An engine keeps 1,000. One more makes it refuse all tokens that are older than these.
MAX_LISTED = 1001


def revoke_tokens(credential: Credential, secret_id: UUID | None = None) -> None:
    """Revoke the tokens that a cluster's credential has got so far, or only those of one of its secrets.

    Needs a transaction: the audience's lock makes the numbers visible in their order.
    """
    if credential.audience_id is None:
        if secret_id:  # the REST API reads this row for each request
            credential.secrets.filter(pk=secret_id).update(revocation_number=F("revocation_number") + 1)
        return
    number = _take_number(credential.audience_id)
    if secret_id:
        credential.secrets.filter(pk=secret_id).update(revocation_number=number)
    else:
        Credential.objects.filter(pk=credential.pk).update(revocation_number=number)


def revoke_job_type_lists(credential: Credential, min_revision: int) -> None:
    """Have a cluster refuse and delete a credential's lists below a revision, also after a restore.

    Needs a transaction, as `revoke_tokens` does.
    """
    if credential.audience_id is not None and min_revision > credential.job_types_revision:
        credential.job_types_revision = min_revision
        credential.job_types_revocation_number = _take_number(credential.audience_id)
        credential.save(update_fields=["job_types_revision", "job_types_revocation_number"])


@transaction.atomic
def revoke_all_tokens(audience_id: UUID, *, names_credentials: bool) -> Audience:
    """Revoke all tokens of a cluster by raising their version, and return the changed audience.

    Args:
        names_credentials: also revoke each credential's tokens, for nodes that take a version only when they start.
    """
    credentials = Credential.objects.filter(audience=audience_id, revoked_at=None).order_by("pk")
    if not names_credentials:
        credentials = credentials.none()
    # A change of one credential takes its locks in this order too.
    list(credentials.select_for_update(no_key=True))
    audience = Audience.objects.select_for_update(no_key=True).get(pk=audience_id)
    for credential in credentials:
        revoke_tokens(credential)
    raise_token_version(audience_id, audience.token_version + 1)
    audience.refresh_from_db()
    return audience


@transaction.atomic
def raise_token_version(audience_id: UUID, version: int) -> None:
    """Issue tokens of this version, and revoke all earlier ones. Does nothing if the audience has reached it."""
    audience = Audience.objects.filter(pk=audience_id)
    is_raised = audience.filter(token_version__lt=version).update(
        token_version=version,
        revoked_below_version=version,
        oldest_running_version=Coalesce("oldest_running_version", "token_version", output_field=IntegerField()),
    )
    if is_raised:
        audience.update(version_revocation_number=_take_number(audience_id))


def confirm_token_version(audience_id: UUID, version: int) -> None:
    """Record that all nodes use this version, so that new tokens name no earlier one."""
    Audience.objects.filter(pk=audience_id, token_version=version).update(oldest_running_version=None)


def _take_number(audience_id: UUID) -> int:
    """Return the number for a new revocation, and make its delivery due."""
    audience = Audience.objects.filter(pk=audience_id)
    # As a time, it is also higher than the numbers that a restored database has forgotten.
    now_ms = int(database_now().timestamp() * 1000)
    audience.update(revocation_number=Greatest(F("revocation_number") + 1, now_ms), delivery_due_at=Now())
    return audience.values_list("revocation_number", flat=True).get()


def query_newly_expired() -> QuerySet[Credential]:
    """Return the expired credentials whose tokens are not revoked yet."""
    expired = Credential.objects.filter(audience__isnull=False, revoked_at=None, expires_at__lte=Now())
    return expired.filter(revocation_number__lte=Extract("expires_at", "epoch", tzinfo=UTC) * 1000 - 1)


def revoke_expired() -> None:
    """End what outlasts a credential's expiry: its streams, and its tokens from before that was shortened."""
    for credential_id in list(query_newly_expired().values_list("pk", flat=True)):
        with isolating(Credential(pk=credential_id)), transaction.atomic():
            if credential := query_newly_expired().select_for_update().filter(pk=credential_id).first():
                revoke_tokens(credential)


def list_revocations(audience_id: UUID) -> list[tuple[str, int]]:
    """Return the newest revocations in their order, each with its subject and its number. One query.

    A subject is a token's `sub` or `sid`, or `version-N` for all tokens below that version, which is always listed.
    The subjects for lists of job types are those of `flowplane_shared.job_types.name_revocation`.
    """
    credentials = Credential.objects.filter(audience=audience_id, revocation_number__gt=0)
    secrets = CredentialSecret.objects.filter(credential__audience=audience_id, revocation_number__gt=0)
    with_lists = Credential.objects.filter(audience=audience_id, job_types_revocation_number__gt=0)
    list_subject = Concat(Value("j-"), "client_id", Value("-"), Cast("job_types_revision", CharField()))
    rows = credentials.values_list("client_id", "revocation_number").union(
        secrets.values_list(Cast("id", CharField()), "revocation_number"),
        with_lists.values_list(list_subject, "job_types_revocation_number"),
    )
    audience = Audience.objects.filter(pk=audience_id, version_revocation_number__gt=0)
    subject = Concat(Value("version-"), Cast("revoked_below_version", CharField()))
    newest = rows.order_by("-revocation_number")[:MAX_LISTED]
    listed = newest.union(audience.values_list(subject, "version_revocation_number"))
    return sorted(listed, key=lambda revocation: revocation[1])
