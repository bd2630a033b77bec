"""Mails record a refusal, invitations their sender, and web processes share their sign-in limits."""

from django.db import migrations, models

INVITED = """
CREATE POLICY tenants_invitation_invited ON tenants_invitation FOR SELECT TO flowplane_app USING (
    email IN (
        SELECT lower(email) FROM account_emailaddress
        WHERE verified AND user_id = NULLIF(current_setting('flowplane.user', true), '')::uuid
    )
);
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0003_audit_by_time"), ("account", "0009_emailaddress_unique_primary_email")]

    operations = [
        migrations.AddField("outgoingmail", "refused_at", models.DateTimeField(blank=True, null=True)),
        migrations.AddField("invitation", "invited_by", models.CharField(blank=True, db_default="", max_length=254)),
        migrations.CreateModel(
            name="CacheEntry",
            fields=[
                ("cache_key", models.CharField(max_length=255, primary_key=True, serialize=False)),
                ("value", models.TextField()),
                ("expires", models.DateTimeField()),
            ],
        ),
        migrations.RunSQL(INVITED, "DROP POLICY tenants_invitation_invited ON tenants_invitation;"),
    ]
