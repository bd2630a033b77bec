"""Adds the service rules, and lets the web process choose an offered plan and remove a card."""

import uuid

import django.core.validators
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant, protect

# The web role still cannot write subscriptions, so it can give itself neither a trial nor a plan that is not offered.
CHOOSE_PLAN = """
CREATE FUNCTION billing_choose_plan(chosen text) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    INSERT INTO billing_subscription (id, organization_id, plan_id)
    VALUES (
        gen_random_uuid(),
        current_setting('flowplane.organization')::uuid,
        (SELECT slug FROM billing_plan WHERE slug = chosen AND is_offered)
    )
    ON CONFLICT (organization_id) DO UPDATE SET plan_id = excluded.plan_id
$$;
"""
REMOVE_CARD = "GRANT UPDATE (removed_card_id, setup_started_at) ON billing_payer TO flowplane_app"


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0020_replacements"),
        ("tenants", "0041_service_rules"),
    ]

    operations = [
        migrations.AddField(
            model_name="payer",
            name="removed_card_id",
            field=models.CharField(db_default="", default="", editable=False, max_length=255),
        ),
        migrations.AddField(
            model_name="payer",
            name="setup_started_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="plan",
            name="is_offered",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="Under the service rules, visitors see this plan, and owners can choose it and leave it.",
                verbose_name="offered",
            ),
        ),
        migrations.AddField(
            model_name="plan",
            name="requirement",
            field=models.CharField(
                blank=True,
                choices=[("card", "Card"), ("approval", "Approval")],
                db_default="",
                default="",
                help_text="Empty: nothing. Applies under the service rules. An operator’s approval also stands in for a card.",
                max_length=8,
                verbose_name="anything priced requires",
            ),
        ),
        migrations.CreateModel(
            name="ServiceRules",
            fields=[
                ("id", models.PositiveSmallIntegerField(default=1, editable=False, primary_key=True, serialize=False)),
                (
                    "terms_url",
                    models.CharField(
                        max_length=300,
                        validators=[django.core.validators.URLValidator(schemes=["https", "http"])],
                        verbose_name="address of the terms",
                    ),
                ),
                (
                    "terms_version",
                    models.CharField(
                        help_text="Such as 2027-01. Owners are asked to accept each new one.",
                        max_length=40,
                        verbose_name="version of the terms",
                    ),
                ),
                (
                    "privacy_url",
                    models.CharField(
                        max_length=300,
                        validators=[django.core.validators.URLValidator(schemes=["https", "http"])],
                        verbose_name="address of the privacy notice",
                    ),
                ),
                (
                    "imprint_url",
                    models.CharField(
                        blank=True,
                        max_length=300,
                        validators=[django.core.validators.URLValidator(schemes=["https", "http"])],
                        verbose_name="address of the imprint",
                    ),
                ),
                ("support_email", models.EmailField(max_length=254, verbose_name="e-mail address of support")),
                (
                    "suspends_debtors",
                    models.BooleanField(default=True, verbose_name="suspend and close organizations that do not pay"),
                ),
                (
                    "unused_days",
                    models.PositiveSmallIntegerField(
                        blank=True,
                        default=30,
                        help_text="It is then announced, suspended and deleted. Empty: never.",
                        null=True,
                        validators=[
                            django.core.validators.MinValueValidator(7),
                            django.core.validators.MaxValueValidator(730),
                        ],
                        verbose_name="days until a free cluster counts as unused",
                    ),
                ),
                (
                    "notice_days",
                    models.PositiveSmallIntegerField(
                        default=7,
                        help_text="Two notices precede a suspension, and one more a deletion.",
                        validators=[
                            django.core.validators.MinValueValidator(1),
                            django.core.validators.MaxValueValidator(90),
                        ],
                        verbose_name="days after each notice",
                    ),
                ),
                (
                    "return_days",
                    models.PositiveSmallIntegerField(
                        default=21,
                        help_text="From a suspension to the notice of deletion, and from a debtor’s deleted clusters to its closure.",
                        validators=[
                            django.core.validators.MinValueValidator(7),
                            django.core.validators.MaxValueValidator(365),
                        ],
                        verbose_name="days to return",
                    ),
                ),
            ],
            options={
                "verbose_name": "service rules",
                "verbose_name_plural": "service rules",
                "constraints": [
                    models.CheckConstraint(condition=models.Q(("id", 1)), name="billing_service_rules_once")
                ],
            },
        ),
        migrations.CreateModel(
            name="Approval",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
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
                "constraints": [models.UniqueConstraint(fields=("organization",), name="approval_once")],
            },
        ),
        migrations.CreateModel(
            name="TermsAcceptance",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("version", models.CharField(max_length=40)),
                ("url", models.CharField(max_length=300)),
                ("accepted_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("organization", "version"), name="terms_accepted_once")
                ],
            },
        ),
        grant("billing_servicerules"),
        protect("billing_approval"),
        protect("billing_termsacceptance", web="SELECT, INSERT"),
        migrations.RunSQL(CHOOSE_PLAN, "DROP FUNCTION billing_choose_plan"),
        migrations.RunSQL(REMOVE_CARD, migrations.RunSQL.noop),
    ]
