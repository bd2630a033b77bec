"""Adds former addresses, departures, the roles of groups, and SCIM's times of modification."""

import uuid
from importlib import import_module

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

security = import_module("tenants.migrations.0002_row_level_security")
SEEN = {
    "tenants_departure": security.OWNED,
    "tenants_formeraddress": f"{security.OWNED} OR account_id = {security.PERSON}",
}
ADDRESS_PATTERN = r"""
CREATE OR REPLACE FUNCTION tenants_address_pattern(account uuid) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT '(?<![[:alnum:]._+''-])('
        || coalesce(string_agg(DISTINCT regexp_replace(spelling, '([[:punct:]])', '\\\1', 'g'), '|'), '(?!)')
        || ')(?![[:alnum:]-]|[.][[:alnum:]])'
    FROM (
        SELECT email FROM tenants_user WHERE id = account
        UNION SELECT email FROM account_emailaddress WHERE user_id = account AND verified
        UNION SELECT changes -> 'email' ->> 1 FROM tenants_auditevent
            WHERE target_id = account::text AND action IN ('account.created', 'account.address_confirmed')
        UNION SELECT changes -> 'email' ->> 0 FROM tenants_auditevent
            WHERE target_id = account::text AND action = 'account.address_released'
        EXCEPT SELECT email FROM account_emailaddress WHERE user_id <> account AND verified
    ) AS own, LATERAL (VALUES (email), (left(substr(to_json(email)::text, 2), -1))) AS spellings (spelling)
$$;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0034_revoked_versions"),
    ]

    operations = [
        migrations.AddField(
            model_name="membergroup",
            name="modified_at",
            field=models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
        ),
        migrations.AddField(
            model_name="membergroup",
            name="role",
            field=models.CharField(editable=False, max_length=16, null=True),
        ),
        migrations.AddField(
            model_name="membership",
            name="awaited_address",
            field=models.CharField(db_default="", default="", editable=False, max_length=254),
        ),
        migrations.AddField(
            model_name="membership",
            name="own_role",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
        migrations.AddField(
            model_name="membership",
            name="provider_address",
            field=models.CharField(db_default="", default="", editable=False, max_length=254),
        ),
        migrations.AddField(
            model_name="scimuser",
            name="modified_at",
            field=models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
        ),
        migrations.AlterField(
            model_name="membergroup",
            name="name",
            field=models.CharField(max_length=256),
        ),
        migrations.AlterField(
            model_name="outgoingmail",
            name="kind",
            field=models.CharField(
                choices=[
                    ("confirm_address", "Confirm Address"),
                    ("already_registered", "Already Registered"),
                    ("reset_password", "Reset Password"),
                    ("unknown_account", "Unknown Account"),
                    ("invitation", "Invitation"),
                    ("security_notice", "Security Notice"),
                    ("needs_attention", "Needs Attention"),
                    ("well_again", "Well Again"),
                    ("tasks_waiting", "Tasks Waiting"),
                    ("maintenance", "Maintenance"),
                    ("budget_threshold", "Budget Threshold"),
                    ("drafts_held", "Drafts Held"),
                    ("invoice_held", "Invoice Held"),
                    ("invoice_issued", "Invoice Issued"),
                    ("invoice_overdue", "Invoice Overdue"),
                    ("prices_raised", "Prices Raised"),
                    ("service_notice", "Service Notice"),
                    ("charge_failed", "Charge Failed"),
                    ("operator_action", "Operator Action"),
                    ("closure", "Closure"),
                    ("address_changed", "Address Changed"),
                    ("departure", "Departure"),
                ],
                max_length=24,
            ),
        ),
        migrations.CreateModel(
            name="Departure",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("email", models.CharField(max_length=254)),
                (
                    "item_ids",
                    django.contrib.postgres.fields.ArrayField(base_field=models.UUIDField(), default=list, size=None),
                ),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="FormerAddress",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("address", models.CharField(db_index=True, max_length=254)),
                (
                    "reason",
                    models.CharField(
                        choices=[("renamed", "Renamed"), ("moved", "Moved"), ("left", "Left"), ("deleted", "Deleted")],
                        max_length=8,
                    ),
                ),
                ("membership_id", models.UUIDField(db_index=True)),
                ("account_id", models.UUIDField(db_index=True)),
                ("external_id", models.TextField(db_default="", default="")),
                ("subject_digest", models.CharField(db_default="", default="", max_length=64)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                ("reused_at", models.DateTimeField(null=True)),
                (
                    "cleared_in",
                    django.contrib.postgres.fields.ArrayField(
                        base_field=models.CharField(max_length=48), db_default=[], default=list, size=None
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
        ),
        *(migrations.RunSQL(security.protect(it, SEEN[it], security.OWNED), migrations.RunSQL.noop) for it in SEEN),
        migrations.RunSQL([ADDRESS_PATTERN], migrations.RunSQL.noop),
    ]
