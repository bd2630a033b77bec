"""Adds logins, trust rules and an organization's webhooks."""

import uuid
from importlib import import_module

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

security = import_module("tenants.migrations.0002_row_level_security")
# Table -> what may be seen. The secrets' own policy applies within the subquery.
SEEN = {
    "tenants_login": f"{security.OWNED} OR family_digest = {security.PRESENTED}",
    "tenants_trustrule": f"{security.OWNED} OR EXISTS (SELECT FROM tenants_credentialsecret WHERE id = stand_in_id)",
    "tenants_webhook": security.OWNED,
    "tenants_webhookdelivery": security.OWNED,
}
REFERENCES = """
ALTER TABLE tenants_login ADD CONSTRAINT login_of_membership FOREIGN KEY (membership_id)
    REFERENCES tenants_membership (id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE tenants_login ADD CONSTRAINT login_with_factor FOREIGN KEY (factor_id)
    REFERENCES mfa_authenticator (id) ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED"""
# SECURITY DEFINER: a password changes outside every organization's scope.
END_LOGINS = """
CREATE FUNCTION tenants_end_logins() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = public, pg_temp AS $$
BEGIN
    DELETE FROM tenants_login WHERE membership_id IN (SELECT id FROM tenants_membership WHERE user_id = NEW.id);
    RETURN NULL;
END
$$;
CREATE TRIGGER user_ends_logins AFTER UPDATE ON tenants_user FOR EACH ROW
    WHEN (NEW.password <> OLD.password OR NOT NEW.is_active OR NEW.closes_at IS NOT NULL)
    EXECUTE FUNCTION tenants_end_logins()"""


class Migration(migrations.Migration):
    dependencies = [
        ("mfa", "0003_authenticator_type_uniq"),
        ("tenants", "0023_revocations"),
    ]

    operations = [
        migrations.CreateModel(
            name="Login",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                (
                    "scopes",
                    django.contrib.postgres.fields.ArrayField(base_field=models.CharField(max_length=40), size=None),
                ),
                ("family_digest", models.CharField(max_length=64, unique=True)),
                ("refresh_digest", models.CharField(blank=True, max_length=64)),
                ("subject_digest", models.CharField(blank=True, max_length=64)),
                ("source_address", models.CharField(blank=True, max_length=45)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                ("refreshed_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("expires_at", models.DateTimeField()),
                (
                    "factor",
                    models.ForeignKey(
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="mfa.authenticator",
                    ),
                ),
                (
                    "membership",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="tenants.membership",
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="TrustRule",
            fields=[
                (
                    "stand_in",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="rule",
                        serialize=False,
                        to="tenants.credentialsecret",
                    ),
                ),
                ("issuer", models.TextField()),
                ("audience", models.TextField()),
                ("claims", models.JSONField()),
                ("jwks", models.JSONField(null=True)),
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
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="Webhook",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=50)),
                ("origin", models.TextField()),
                ("url_sealed", models.BinaryField()),
                ("secret_sealed", models.BinaryField()),
                ("previous_secret_sealed", models.BinaryField(null=True)),
                ("overlap_ends_at", models.DateTimeField(null=True)),
                (
                    "events",
                    django.contrib.postgres.fields.ArrayField(base_field=models.CharField(max_length=40), size=None),
                ),
                ("is_paused", models.BooleanField(default=False)),
                ("is_slow", models.BooleanField(default=False)),
                ("lease_expires_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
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
            name="WebhookDelivery",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("event", models.CharField(max_length=40)),
                ("data", models.JSONField(default=dict)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), null=True)),
                ("attempts", models.PositiveSmallIntegerField(db_default=0)),
                ("refusals", models.PositiveSmallIntegerField(db_default=0)),
                ("error", models.TextField(db_default="")),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
                (
                    "webhook",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="deliveries", to="tenants.webhook"
                    ),
                ),
            ],
        ),
        migrations.AddConstraint(
            model_name="webhook",
            constraint=models.UniqueConstraint(fields=("organization", "name"), name="webhook_name_once"),
        ),
        migrations.AddIndex(
            model_name="webhookdelivery",
            index=models.Index(
                condition=models.Q(("due_at__isnull", False)), fields=["webhook", "created_at"], name="delivery_pending"
            ),
        ),
        migrations.RunSQL(REFERENCES, migrations.RunSQL.noop),
        migrations.RunSQL(END_LOGINS, "DROP FUNCTION tenants_end_logins CASCADE"),
        migrations.RunSQL(
            f"GRANT SELECT, INSERT, UPDATE, DELETE ON {', '.join(SEEN)} TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        *(
            migrations.RunSQL(security.protect(table, seen, security.OWNED), migrations.RunSQL.noop)
            for table, seen in SEEN.items()
        ),
    ]
