"""Adds organizations' domains and identity providers."""

import uuid
from importlib import import_module

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models
from django.db.models.functions import Now

security = import_module("tenants.migrations.0002_row_level_security")
# The sign-in page finds organizations by the domain of the address that a visitor presents.
SEEN = {
    "tenants_domain": f"{security.OWNED} OR (verified_at IS NOT NULL AND '@' || name = {security.PRESENTED})",
    "tenants_identityprovider": security.OWNED,
    "tenants_formermember": security.OWNED,
}


def owned(name, unique, constraint, /, **fields):
    fields = {
        "id": models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
        "organization": models.ForeignKey(on_delete=models.PROTECT, related_name="+", to="tenants.organization"),
        **fields,
    }
    options = {"constraints": [models.UniqueConstraint(fields=unique, name=constraint)]}
    return migrations.CreateModel(name, list(fields.items()), options)


class Migration(migrations.Migration):
    dependencies = [("tenants", "0019_groups")]

    operations = [
        migrations.AddField(
            "organization", "requires_provider", models.BooleanField(default=False, db_default=False, editable=False)
        ),
        migrations.AddField(
            "membership", "subject_digest", models.CharField(max_length=64, default="", db_default="", editable=False)
        ),
        owned(
            "Domain",
            ("name", "organization"),
            "domain_once",
            name=models.CharField(max_length=253),
            created_at=models.DateTimeField(db_default=Now(), editable=False),
            verified_at=models.DateTimeField(null=True, editable=False),
        ),
        owned(
            "IdentityProvider",
            ("organization",),
            "identity_provider_once",
            name=models.CharField(max_length=50),
            protocol=models.CharField(max_length=8),
            issuer=models.TextField(),
            endpoints=models.JSONField(default=dict),
            client_id=models.TextField(default=""),
            secret_sealed=models.BinaryField(null=True),
            scopes=ArrayField(models.TextField(), default=list),
            certificates=models.TextField(default=""),
            trusts_addresses=models.BooleanField(default=False),
            required_claims=models.JSONField(default=dict),
            default_role=models.CharField(max_length=16, null=True),
            groups_claim=models.TextField(default="groups"),
            group_mappings=models.JSONField(default=list),
            created_at=models.DateTimeField(db_default=Now(), editable=False),
        ),
        owned("FormerMember", ("organization", "digest"), "former_member_once", digest=models.CharField(max_length=64)),
        migrations.RunSQL(
            f"GRANT SELECT, INSERT, UPDATE, DELETE ON {', '.join(SEEN)} TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        *(
            migrations.RunSQL(security.protect(table, seen, security.OWNED), migrations.RunSQL.noop)
            for table, seen in SEEN.items()
        ),
    ]
