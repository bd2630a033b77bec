"""Adds the users and tokens of organizations' directories."""

import uuid
from importlib import import_module

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models
from django.db.models.functions import Lower, Now

security = import_module("tenants.migrations.0002_row_level_security")
SEEN = {
    "tenants_scimtoken": f"{security.OWNED} OR digest = {security.PRESENTED}",
    "tenants_scimuser": f"{security.OWNED} OR user_id = {security.PERSON}",
}


def owned() -> list:
    """The columns that both tables have."""
    return [
        ("id", models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False, serialize=False)),
        ("organization", models.ForeignKey("tenants.organization", models.PROTECT, related_name="+")),
        ("created_at", models.DateTimeField(db_default=Now(), editable=False)),
    ]


class Migration(migrations.Migration):
    dependencies = [("tenants", "0025_access_review")]

    operations = [
        migrations.AddField(
            "membergroup", "external_id", models.CharField(max_length=255, default="", db_default="", editable=False)
        ),
        migrations.CreateModel(
            "ScimToken",
            [
                *owned(),
                ("name", models.CharField(max_length=50)),
                ("role", models.CharField(max_length=16)),
                ("digest", models.CharField(max_length=64, unique=True)),
                ("last_used_at", models.DateTimeField(null=True, editable=False)),
            ],
        ),
        migrations.CreateModel(
            "ScimUser",
            [
                *owned(),
                ("user_name", models.CharField(max_length=254)),
                ("attributes", models.JSONField(default=dict)),
                ("address", models.CharField(max_length=254, default="")),
                (
                    "user",
                    models.ForeignKey(
                        "tenants.user", models.DO_NOTHING, null=True, db_constraint=False, related_name="+"
                    ),
                ),
                ("is_active", models.BooleanField(default=False)),
                ("former_access", models.JSONField(null=True)),
                ("group_ids", ArrayField(models.UUIDField(), default=list)),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(models.F("organization"), Lower("user_name"), name="scim_user_name_once"),
                    models.UniqueConstraint(fields=["organization", "user"], name="scim_user_account_once"),
                ]
            },
        ),
        migrations.RunSQL(
            f"GRANT SELECT, INSERT, UPDATE, DELETE ON {', '.join(SEEN)} TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        *(migrations.RunSQL(security.protect(it, SEEN[it], security.OWNED), migrations.RunSQL.noop) for it in SEEN),
    ]
