"""Records the former addresses that earlier releases have left with renamed members."""

from django.db import migrations

EARLIER_RENAMES = """
INSERT INTO tenants_formeraddress (id, organization_id, address, reason, membership_id, account_id)
SELECT gen_random_uuid(), entry.organization_id, held.email, 'renamed', member.id, member.user_id
FROM tenants_scimuser AS entry
JOIN tenants_membership AS member USING (organization_id, user_id)
JOIN account_emailaddress AS held ON held.user_id = member.user_id AND held.verified AND held.email <> entry.address
WHERE EXISTS (
    SELECT FROM tenants_auditevent AS event
    WHERE event.organization_id = entry.organization_id AND event.action = 'scim_user.changed'
        AND event.target_id = entry.id::text AND event.changes -> 'email' ->> 0 = held.email
)
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0035_departures")]

    operations = [migrations.RunSQL(EARLIER_RENAMES, migrations.RunSQL.noop)]
