"""The tables of release 0.3.0, for a new database. An existing one runs the replaced migrations that it lacks."""

import uuid

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
import django.db.models.functions.text
from django.conf import settings
from django.db import migrations, models

import tenants.models.users
from tenants.migrations._squashing import Additions, run_script


class Migration(migrations.Migration):
    replaces = [
        ("tenants", "0003_audit_by_time"),
        ("tenants", "0004_refused_mail_and_shared_limits"),
        ("tenants", "0005_token_version"),
        ("tenants", "0006_alert_mails"),
        ("tenants", "0007_invoice_mails"),
        ("tenants", "0008_payment_mails"),
        ("tenants", "0009_budget_mails"),
        ("tenants", "0010_notifications"),
        ("tenants", "0011_price_mails"),
        ("tenants", "0012_free_organizations"),
        ("tenants", "0013_first_owner_index"),
        ("tenants", "0014_operator_actions"),
        ("tenants", "0015_reach_of_suspensions"),
        ("tenants", "0016_pending_maintenance"),
        ("tenants", "0017_closures"),
        ("tenants", "0018_service_notices"),
        ("tenants", "0019_groups"),
        ("tenants", "0020_identity_providers"),
        ("tenants", "0021_limits"),
        ("tenants", "0022_credential_parents"),
        ("tenants", "0023_revocations"),
        ("tenants", "0024_automation"),
        ("tenants", "0025_access_review"),
        ("tenants", "0026_scim"),
        ("tenants", "0027_former_access"),
        ("tenants", "0028_held_drafts"),
        ("tenants", "0029_webhook_kinds"),
    ]

    dependencies = [
        ("account", "0009_emailaddress_unique_primary_email"),
        ("mfa", "0003_authenticator_type_uniq"),
        ("tenants", "0002_row_level_security"),
    ]

    operations = [
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.RenameField(
                    model_name="audience",
                    old_name="epoch",
                    new_name="token_version",
                ),
                migrations.AlterField(
                    model_name="audience",
                    name="token_version",
                    field=models.PositiveIntegerField(db_column="epoch", default=1),
                ),
                migrations.AlterField(
                    model_name="invitation",
                    name="role",
                    field=models.CharField(
                        choices=[
                            ("owner", "owner"),
                            ("admin", "admin"),
                            ("developer", "developer"),
                            ("billing", "billing"),
                            ("viewer", "viewer"),
                            ("task_worker", "task_worker"),
                        ],
                        max_length=16,
                    ),
                ),
                migrations.AlterField(
                    model_name="membership",
                    name="role",
                    field=models.CharField(
                        choices=[
                            ("owner", "owner"),
                            ("admin", "admin"),
                            ("developer", "developer"),
                            ("billing", "billing"),
                            ("viewer", "viewer"),
                            ("task_worker", "task_worker"),
                        ],
                        max_length=16,
                    ),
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
                        ],
                        max_length=24,
                    ),
                ),
                migrations.AlterField(
                    model_name="user",
                    name="is_staff",
                    field=models.BooleanField(default=False, verbose_name="operator"),
                ),
            ],
        ),
        Additions(
            [
                migrations.CreateModel(
                    name="CacheEntry",
                    fields=[
                        ("cache_key", models.CharField(max_length=255, primary_key=True, serialize=False)),
                        ("value", models.TextField()),
                        ("expires", models.DateTimeField()),
                    ],
                ),
                migrations.CreateModel(
                    name="OperatorToken",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        (
                            "roles",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=16), size=None
                            ),
                        ),
                        ("digest", models.CharField(max_length=64, unique=True)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("expires_at", models.DateTimeField()),
                        ("last_used_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "owner",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="+",
                                to=settings.AUTH_USER_MODEL,
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="Closure",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("account_id", models.UUIDField(null=True, unique=True)),
                        (
                            "state",
                            models.CharField(
                                choices=[
                                    ("scheduled", "Scheduled"),
                                    ("deleting", "Deleting clusters and backups"),
                                    ("settling", "Settling invoices"),
                                    ("completed", "Completed"),
                                ],
                                default="scheduled",
                                max_length=12,
                            ),
                        ),
                        ("requester_id", models.CharField(max_length=64)),
                        ("is_by_operator", models.BooleanField(verbose_name="by an operator")),
                        ("reason", models.CharField(blank=True, max_length=500)),
                        (
                            "created_at",
                            models.DateTimeField(
                                db_default=django.db.models.functions.datetime.Now(), db_index=True, editable=False
                            ),
                        ),
                        ("undo_until", models.DateTimeField()),
                        ("due_at", models.DateTimeField(db_index=True, null=True, verbose_name="next check")),
                        ("waits_for", models.TextField(blank=True)),
                        ("expected_at", models.DateTimeField(null=True, verbose_name="should go on by")),
                        ("completed_at", models.DateTimeField(null=True)),
                        ("report", models.JSONField(default=dict)),
                        (
                            "organization",
                            models.OneToOneField(
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="tenants.organization",
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.CheckConstraint(
                                condition=models.Q(
                                    models.Q(("account_id__isnull", False), ("organization", None)),
                                    models.Q(("account_id", None), ("organization__isnull", False)),
                                    _connector="OR",
                                ),
                                name="closure_of_one",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="MemberGroup",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=100)),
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
                        ("limits", models.JSONField(editable=False, null=True)),
                        ("external_id", models.CharField(db_default="", default="", editable=False, max_length=255)),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(
                                models.F("organization"),
                                django.db.models.functions.text.Lower("name"),
                                name="group_name_once",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="GroupMember",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "membership",
                            models.ForeignKey(
                                db_constraint=False,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                related_name="places",
                                to="tenants.membership",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "group",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="places",
                                to="tenants.membergroup",
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("group", "membership"), name="group_member_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Domain",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("name", models.CharField(max_length=253)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("verified_at", models.DateTimeField(editable=False, null=True)),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("name", "organization"), name="domain_once")],
                    },
                ),
                migrations.CreateModel(
                    name="IdentityProvider",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("name", models.CharField(max_length=50)),
                        ("protocol", models.CharField(max_length=8)),
                        ("issuer", models.TextField()),
                        ("endpoints", models.JSONField(default=dict)),
                        ("client_id", models.TextField(default="")),
                        ("secret_sealed", models.BinaryField(null=True)),
                        (
                            "scopes",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.TextField(), default=list, size=None
                            ),
                        ),
                        ("certificates", models.TextField(default="")),
                        ("trusts_addresses", models.BooleanField(default=False)),
                        ("required_claims", models.JSONField(default=dict)),
                        ("default_role", models.CharField(max_length=16, null=True)),
                        ("groups_claim", models.TextField(default="groups")),
                        ("group_mappings", models.JSONField(default=list)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("organization",), name="identity_provider_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="FormerMember",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("digest", models.CharField(max_length=64)),
                        ("role", models.CharField(db_default="", default="", max_length=16)),
                        ("was_limited", models.BooleanField(db_default=False, default=False)),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("organization", "digest"), name="former_member_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Login",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "scopes",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=40), size=None
                            ),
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
                        ("previous_digest", models.CharField(blank=True, db_default="", default="", max_length=64)),
                    ],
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
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=40), size=None
                            ),
                        ),
                        ("is_paused", models.BooleanField(default=False)),
                        ("is_slow", models.BooleanField(default=False)),
                        (
                            "lease_expires_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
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
                        ("kind", models.CharField(db_default="webhook", default="webhook", max_length=20)),
                        ("routing_key_sealed", models.BinaryField(null=True)),
                        ("series", models.UUIDField(null=True)),
                        ("is_retired", models.BooleanField(db_default=False, default=False)),
                        ("headers_sealed", models.BinaryField(null=True)),
                        (
                            "header_names",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.TextField(), null=True, size=None
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("organization", "name"), name="webhook_name_once")
                        ],
                    },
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
                        (
                            "due_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), null=True),
                        ),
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
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="deliveries",
                                to="tenants.webhook",
                            ),
                        ),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                condition=models.Q(("due_at__isnull", False)),
                                fields=["webhook", "created_at"],
                                name="delivery_pending",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="ScimToken",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("name", models.CharField(max_length=50)),
                        ("role", models.CharField(max_length=16)),
                        ("digest", models.CharField(max_length=64, unique=True)),
                        ("last_used_at", models.DateTimeField(editable=False, null=True)),
                    ],
                ),
                migrations.CreateModel(
                    name="ScimUser",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("user_name", models.CharField(max_length=254)),
                        ("attributes", models.JSONField(default=dict)),
                        ("address", models.CharField(default="", max_length=254)),
                        (
                            "user",
                            models.ForeignKey(
                                db_constraint=False,
                                null=True,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                related_name="+",
                                to=settings.AUTH_USER_MODEL,
                            ),
                        ),
                        ("is_active", models.BooleanField(default=False)),
                        ("former_access", models.JSONField(null=True)),
                        (
                            "group_ids",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.UUIDField(), default=list, size=None
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(
                                models.F("organization"),
                                django.db.models.functions.text.Lower("user_name"),
                                name="scim_user_name_once",
                            ),
                            models.UniqueConstraint(fields=("organization", "user"), name="scim_user_account_once"),
                        ],
                    },
                ),
                migrations.AddField(
                    model_name="audience",
                    name="delivery_due_at",
                    field=models.DateTimeField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="audience",
                    name="is_suspended",
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name="audience",
                    name="revocation_number",
                    field=models.BigIntegerField(db_default=0, default=0, editable=False),
                ),
                migrations.AddField(
                    model_name="credential",
                    name="limits",
                    field=models.JSONField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="credential",
                    name="parent_id",
                    field=models.UUIDField(blank=True, editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="credential",
                    name="revocation_number",
                    field=models.BigIntegerField(db_default=0, default=0, editable=False),
                ),
                migrations.AddField(
                    model_name="credentialsecret",
                    name="revocation_number",
                    field=models.BigIntegerField(db_default=0, default=0, editable=False),
                ),
                migrations.AddField(
                    model_name="invitation",
                    name="invited_by",
                    field=models.CharField(blank=True, db_default="", max_length=254),
                ),
                migrations.AddField(
                    model_name="invitation",
                    name="limits",
                    field=models.JSONField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="membership",
                    name="display_name",
                    field=models.CharField(db_default="", default="", editable=False, max_length=100),
                ),
                migrations.AddField(
                    model_name="membership",
                    name="group_limits",
                    field=models.JSONField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="membership",
                    name="limits",
                    field=models.JSONField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="membership",
                    name="read_notifications",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.UUIDField(), db_default=[], default=list, editable=False, size=None
                    ),
                ),
                migrations.AddField(
                    model_name="membership",
                    name="subject_digest",
                    field=models.CharField(db_default="", default="", editable=False, max_length=64),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="closes_at",
                    field=models.DateTimeField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="first_owner_id",
                    field=models.UUIDField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="requires_provider",
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="requires_second_factor",
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="support_sees_variables",
                    field=models.BooleanField(db_default=False, default=False, editable=False),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="support_until",
                    field=models.DateTimeField(editable=False, null=True, verbose_name="support access until"),
                ),
                migrations.AddField(
                    model_name="organization",
                    name="suspension_reason",
                    field=models.CharField(db_default="", default="", editable=False, max_length=500),
                ),
                migrations.AddField(
                    model_name="outgoingmail",
                    name="refused_at",
                    field=models.DateTimeField(blank=True, null=True),
                ),
                migrations.AddField(
                    model_name="user",
                    name="closes_at",
                    field=models.DateTimeField(editable=False, null=True),
                ),
                migrations.AddField(
                    model_name="user",
                    name="max_free_organizations",
                    field=models.PositiveIntegerField(
                        blank=True, help_text="Empty: the installation’s limit.", null=True
                    ),
                ),
                migrations.AddField(
                    model_name="user",
                    name="operator_roles",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.CharField(max_length=16),
                        blank=True,
                        db_default=["support", "fleet", "billing"],
                        default=tenants.models.users.all_operator_roles,
                        size=None,
                    ),
                ),
                migrations.AddField(
                    model_name="user",
                    name="suspended_organization_ids",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.UUIDField(), db_default=[], default=list, editable=False, size=None
                    ),
                ),
                migrations.AddIndex(
                    model_name="auditevent",
                    index=models.Index(fields=["at"], name="audit_at"),
                ),
                migrations.AddIndex(
                    model_name="organization",
                    index=models.Index(fields=["first_owner_id"], name="organization_first_owner"),
                ),
            ]
        ),
        run_script(__file__),
    ]
