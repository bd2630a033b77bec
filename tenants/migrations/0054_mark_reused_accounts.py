"""Marks each account that a release up to 0.5.0 may have given to a second person.

Those releases took an equal name for the same person, and deleted the record of the earlier one on their "return". What
remains is the order in which the rows were created, and the keyed hashes of the removed members' names.
See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any
from uuid import UUID

from django.db import migrations

from tenants.tokens import lasting_digests

# The members whose account is older than their membership, once for each of their names.
NAMES_OF_OLDER_ACCOUNTS = """
WITH held AS (
    SELECT id AS membership_id, user_id FROM tenants_membership
    -- A rename back returns a membership to an account that it had before.
    UNION SELECT membership_id, account_id FROM tenants_formeraddress
), older AS (
    SELECT
        member.organization_id,
        account.id AS user_id,
        member.subject_digest <> '' OR entry.id IS NOT NULL AS is_federated,
        ARRAY[account.email, entry.address, member.provider_address, member.awaited_address, member.subject_digest]::text[]
            || ARRAY(SELECT email::text FROM account_emailaddress WHERE user_id = account.id AND verified)
            || ARRAY(SELECT address::text FROM tenants_formeraddress WHERE account_id = account.id) AS names
    FROM tenants_membership AS member
    JOIN held ON held.membership_id = member.id
    JOIN tenants_user AS account ON account.id = held.user_id
    LEFT JOIN tenants_scimuser AS entry
        ON entry.organization_id = member.organization_id AND entry.user_id = member.user_id
    WHERE account.date_joined < member.created_at - interval '1 second'
        -- For a new person, one request creates the directory's entry, the account and the membership, in that order.
        OR account.date_joined < entry.created_at AND entry.created_at <= member.created_at
)
SELECT DISTINCT organization_id, user_id, lower(held_name) FROM older, unnest(names) AS held_name
-- A guest from another domain cannot use company sign-in, so a mark would lock them out.
WHERE held_name <> '' AND (is_federated OR EXISTS (
    SELECT FROM tenants_domain AS own, unnest(names) AS address
    WHERE own.organization_id = older.organization_id AND own.verified_at IS NOT NULL
        AND own.name = split_part(lower(address), '@', 2)
))
"""

# Without a membership nothing shows how many people have had an account, and a return opens it again.
ACCOUNTS_OF_LEAVERS = """
SELECT organization_id, user_id FROM tenants_scimuser WHERE user_id IS NOT NULL
UNION SELECT organization_id, account_id FROM tenants_formeraddress AS former
WHERE NOT EXISTS (SELECT FROM tenants_membership WHERE id = former.membership_id) AND (external_id <> '' OR EXISTS (
    SELECT FROM tenants_domain AS own
    WHERE own.organization_id = former.organization_id AND own.verified_at IS NOT NULL
        AND own.name = split_part(former.address, '@', 2)
))
EXCEPT SELECT organization_id, user_id FROM tenants_membership
"""


def mark_reused_accounts(apps: Any, schema_editor: Any) -> None:
    """Mark the leavers' accounts, and each member's older account under a name that a removed member has had."""
    AuditEvent = apps.get_model("tenants", "AuditEvent")
    FormerMember = apps.get_model("tenants", "FormerMember")
    User = apps.get_model("tenants", "User")
    with schema_editor.connection.cursor() as cursor:
        cursor.execute(ACCOUNTS_OF_LEAVERS)
        reused = set(cursor.fetchall())
        cursor.execute(NAMES_OF_OLDER_ACCOUNTS)
        names = cursor.fetchall()
    # An address without a role was barred although no member had it, as after the owner's rename.
    barred = set(FormerMember.objects.exclude(role="").values_list("digest", flat=True))
    # Only the audit trail has the removals from before an organization's first domain.
    removals = AuditEvent.objects.filter(action="member.removed")
    removed = set(removals.values_list("organization", "changes__email__0"))
    digests = lasting_digests(f"former member {organization_id} {name}" for organization_id, _, name in names)
    for (organization_id, user_id, name), digest in zip(names, digests, strict=True):
        if (organization_id, name) in removed or digest in barred:
            reused.add((organization_id, user_id))
    marks: dict[UUID, list[UUID]] = defaultdict(list)
    for organization_id, user_id in sorted(reused):
        marks[user_id].append(organization_id)
    for user_id, organization_ids in marks.items():
        User.objects.filter(pk=user_id).update(unconfirmed_organization_ids=organization_ids)


class Migration(migrations.Migration):
    dependencies = [("tenants", "0053_unconfirmed_accounts")]

    operations = [migrations.RunPython(mark_reused_accounts, migrations.RunPython.noop)]
