"""Marks each account that a release up to 0.5.0 may have given to a second person.

Those releases took an equal name for the same person, and deleted the record of the earlier one on their "return". What
remains is the order in which the rows were created, which neither a rename nor the audit trail's retention changes.
See docs/design/access.md#unconfirmed-accounts.
"""

from __future__ import annotations

from django.db import migrations

MARK_REUSED_ACCOUNTS = """
WITH held AS (
    SELECT id AS membership_id, user_id FROM tenants_membership
    -- A rename back returns a membership to an account that it had before.
    UNION SELECT membership_id, account_id FROM tenants_formeraddress
), joined AS (
    SELECT
        member.organization_id,
        account.id AS user_id,
        -- For a new person, one request creates the directory's entry, the account and the membership, in that order.
        account.date_joined < entry.created_at AS predates_entry,
        account.date_joined < member.created_at - interval '1 second' AS predates_membership,
        entry.created_at <= member.created_at AS is_from_directory,
        member.subject_digest <> '' AND provider.created_at <= member.created_at
            AND member.organization_id IN (SELECT organization_id FROM tenants_formermember) AS is_from_provider
    FROM tenants_membership AS member
    JOIN held ON held.membership_id = member.id
    JOIN tenants_user AS account ON account.id = held.user_id
    LEFT JOIN tenants_scimuser AS entry
        ON entry.organization_id = member.organization_id AND entry.user_id = member.user_id
    LEFT JOIN tenants_identityprovider AS provider ON provider.organization_id = member.organization_id
), reused AS (
    SELECT organization_id, user_id FROM joined
    WHERE is_from_directory AND (predates_entry OR predates_membership) OR is_from_provider AND predates_membership
    -- Without a membership nothing shows how many people have had the account, and a reactivation opens it again.
    UNION SELECT organization_id, user_id FROM (
        SELECT organization_id, user_id FROM tenants_scimuser
        EXCEPT SELECT organization_id, user_id FROM tenants_membership
    ) AS inactive
)
UPDATE tenants_user SET unconfirmed_organization_ids = marked.organization_ids
FROM (SELECT user_id, array_agg(organization_id) AS organization_ids FROM reused GROUP BY user_id) AS marked
WHERE tenants_user.id = marked.user_id
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0053_unconfirmed_accounts")]

    operations = [migrations.RunSQL(MARK_REUSED_ACCOUNTS, migrations.RunSQL.noop)]
