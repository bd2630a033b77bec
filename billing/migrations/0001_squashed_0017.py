"""The tables of release 0.3.0, for a new database. An existing one runs the replaced migrations that it lacks."""

import uuid
from decimal import Decimal

import django.contrib.postgres.fields
import django.core.validators
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import billing.pricing.tax
from tenants.migrations._squashing import Additions, run_script


class Migration(migrations.Migration):
    replaces = [
        ("billing", "0001_initial"),
        ("billing", "0002_row_level_security"),
        ("billing", "0003_meters"),
        ("billing", "0004_prices"),
        ("billing", "0005_accounts"),
        ("billing", "0006_invoices"),
        ("billing", "0007_payments"),
        ("billing", "0008_budgets"),
        ("billing", "0009_region_costs"),
        ("billing", "0010_vat_rates"),
        ("billing", "0011_free_organizations"),
        ("billing", "0012_resource_tags"),
        ("billing", "0013_held_drafts"),
        ("billing", "0014_follow_payments"),
        ("billing", "0015_agreed_prices"),
        ("billing", "0016_standard_rates"),
        ("billing", "0017_invoice_wording"),
    ]

    dependencies = [
        ("tenants", "0003_squashed_0029"),
    ]

    operations = [
        Additions(
            [
                migrations.CreateModel(
                    name="Plan",
                    fields=[
                        ("slug", models.SlugField(max_length=32, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        ("max_clusters", models.PositiveIntegerField()),
                        ("max_members", models.PositiveIntegerField()),
                        ("max_credentials_per_cluster", models.PositiveIntegerField()),
                        (
                            "max_disk_mib",
                            models.PositiveIntegerField(
                                blank=True,
                                help_text="The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit.",
                                null=True,
                                verbose_name="max disk in MiB",
                            ),
                        ),
                        (
                            "max_memory_mib",
                            models.PositiveIntegerField(
                                blank=True,
                                help_text="The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit.",
                                null=True,
                                verbose_name="max memory in MiB",
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="Subscription",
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
                        (
                            "plan",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="subscriptions",
                                to="billing.plan",
                            ),
                        ),
                        (
                            "trial_until",
                            models.DateTimeField(
                                blank=True, help_text="Everything is free from now until this time.", null=True
                            ),
                        ),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("organization",), name="subscription_once")],
                    },
                ),
                migrations.CreateModel(
                    name="Resource",
                    fields=[
                        ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("name", models.CharField(max_length=50)),
                        ("kind", models.CharField(max_length=16)),
                        ("region", models.CharField(max_length=32)),
                        ("metered_since", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                        ("unmetered_timeline", models.PositiveIntegerField(blank=True, null=True)),
                        ("measure_due_at", models.DateTimeField(blank=True, null=True)),
                        ("tags", models.JSONField(blank=True, db_default={}, default=dict)),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                condition=models.Q(("measure_due_at__isnull", False)),
                                fields=["measure_due_at"],
                                name="resource_measure",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="UsageSpan",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="billing.resource"
                            ),
                        ),
                        (
                            "meter",
                            models.CharField(
                                choices=[
                                    ("running_time", "Running time"),
                                    ("storage", "Storage"),
                                    ("backup_storage", "Backup storage"),
                                    ("instances", "Instances"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("size", models.CharField(blank=True, max_length=32)),
                        ("level", models.BigIntegerField()),
                        ("since", models.DateTimeField()),
                        ("until", models.DateTimeField(blank=True, null=True)),
                    ],
                ),
                migrations.CreateModel(
                    name="InstanceCounter",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="billing.resource",
                            ),
                        ),
                        ("timeline", models.PositiveIntegerField()),
                        ("first_hour", models.IntegerField()),
                        ("counts", models.JSONField()),
                        ("read_at", models.DateTimeField()),
                        ("is_complete", models.BooleanField(default=False)),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("resource", "timeline"), name="counter_once")],
                    },
                ),
                migrations.CreateModel(
                    name="InstanceCount",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="billing.resource",
                            ),
                        ),
                        ("hour", models.DateTimeField()),
                        ("instances", models.BigIntegerField()),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                fields=["organization", "hour"], include=("resource", "instances"), name="count_hour"
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="LateCount",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="billing.resource",
                            ),
                        ),
                        ("hour", models.DateTimeField()),
                        ("instances", models.BigIntegerField()),
                        ("read_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                    ],
                ),
                migrations.CreateModel(
                    name="InstanceGap",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="billing.resource"
                            ),
                        ),
                        ("since", models.DateTimeField()),
                        ("until", models.DateTimeField(blank=True, null=True)),
                        ("is_lost", models.BooleanField(db_default=False, default=False)),
                    ],
                ),
                migrations.CreateModel(
                    name="FoldedUsage",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "resource",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="billing.resource",
                            ),
                        ),
                        (
                            "meter",
                            models.CharField(
                                choices=[
                                    ("running_time", "Running time"),
                                    ("storage", "Storage"),
                                    ("backup_storage", "Backup storage"),
                                    ("instances", "Instances"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("size", models.CharField(blank=True, max_length=32)),
                        ("since", models.DateTimeField()),
                        (
                            "quantities",
                            django.contrib.postgres.fields.ArrayField(base_field=models.BigIntegerField(), size=None),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="ClosedPeriod",
                    fields=[
                        ("month", models.DateField(primary_key=True, serialize=False)),
                        ("closed_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                        ("final_at", models.DateTimeField(blank=True, null=True)),
                        ("folded_at", models.DateTimeField(blank=True, null=True)),
                    ],
                ),
                migrations.CreateModel(
                    name="Coupon",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("code", models.CharField(max_length=32, unique=True)),
                        (
                            "percent_off",
                            models.PositiveSmallIntegerField(
                                default=0, validators=[django.core.validators.MaxValueValidator(100)]
                            ),
                        ),
                        ("amount_off", models.PositiveBigIntegerField(default=0, verbose_name="amount off a month")),
                        ("currency", models.CharField(blank=True, max_length=3)),
                        (
                            "months",
                            models.PositiveSmallIntegerField(
                                help_text="How long it applies after its redemption.",
                                validators=[
                                    django.core.validators.MinValueValidator(1),
                                    django.core.validators.MaxValueValidator(120),
                                ],
                            ),
                        ),
                        (
                            "max_redemptions",
                            models.PositiveIntegerField(blank=True, help_text="Empty: no limit.", null=True),
                        ),
                        (
                            "redemption_count",
                            models.PositiveIntegerField(default=0, editable=False, verbose_name="redemptions"),
                        ),
                        (
                            "expires_at",
                            models.DateTimeField(
                                blank=True, help_text="Nobody can redeem it afterwards. Empty: never.", null=True
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.CheckConstraint(
                                condition=models.Q(
                                    models.Q(("amount_off", 0), ("percent_off__gt", 0)),
                                    models.Q(
                                        ("amount_off__gt", 0),
                                        ("percent_off", 0),
                                        models.Q(("currency", ""), _negated=True),
                                    ),
                                    _connector="OR",
                                ),
                                name="coupon_percent_or_amount",
                                violation_error_message="Give either a percentage, or an amount with its currency.",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="PastSubscription",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        ("trial_until", models.DateTimeField(null=True)),
                        ("until", models.DateTimeField()),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "plan",
                            models.ForeignKey(
                                db_constraint=False,
                                null=True,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                related_name="+",
                                to="billing.plan",
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="PriceBook",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("currency", models.CharField(max_length=3)),
                        ("version", models.PositiveIntegerField(editable=False, null=True)),
                        ("published_at", models.DateTimeField(editable=False, null=True)),
                        (
                            "valid_from",
                            models.DateTimeField(blank=True, help_text="Empty: as soon as it is published.", null=True),
                        ),
                        (
                            "valid_until",
                            models.DateTimeField(
                                blank=True,
                                help_text="When one organization returns to the plan’s prices. Empty: never.",
                                null=True,
                            ),
                        ),
                        ("monthly_fee", models.PositiveBigIntegerField(default=0)),
                        ("commitment", models.PositiveBigIntegerField(default=0, verbose_name="monthly minimum")),
                        (
                            "discount_percent",
                            models.PositiveSmallIntegerField(default=0, verbose_name="discount in percent"),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                blank=True,
                                help_text="The only organization that gets these prices, while it is on this plan. Empty: all on the plan.",
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="tenants.organization",
                            ),
                        ),
                        (
                            "plan",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="price_books",
                                to="billing.plan",
                            ),
                        ),
                        (
                            "is_agreed",
                            models.BooleanField(
                                db_default=False,
                                default=False,
                                help_text="Higher prices then need no notice.",
                                verbose_name="agreed with the organization",
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("version__isnull", False)),
                                fields=("plan", "organization", "currency", "version"),
                                name="price_book_version_once",
                                nulls_distinct=False,
                            ),
                            models.CheckConstraint(
                                condition=models.Q(
                                    ("published_at", None),
                                    models.Q(
                                        ("valid_from__gte", models.F("published_at")),
                                        ("valid_from__isnull", False),
                                        ("version__isnull", False),
                                    ),
                                    _connector="OR",
                                ),
                                name="price_book_not_backdated",
                            ),
                            models.CheckConstraint(
                                condition=models.Q(
                                    ("valid_until", None), ("organization__isnull", False), _connector="OR"
                                ),
                                name="price_book_of_plan_never_ends",
                                violation_error_message="Only a book for one organization can end. A new version replaces a plan’s.",
                            ),
                            models.CheckConstraint(
                                condition=models.Q(("discount_percent__lte", 100)),
                                name="price_book_discount_at_most_all",
                                violation_error_message="A discount is at most 100 percent.",
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Price",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "meter",
                            models.CharField(
                                choices=[
                                    ("running_time", "Running time"),
                                    ("storage", "Storage"),
                                    ("backup_storage", "Backup storage"),
                                    ("instances", "Instances"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("size", models.CharField(blank=True, max_length=32)),
                        ("above", models.PositiveBigIntegerField(default=0)),
                        ("price", models.PositiveBigIntegerField()),
                        (
                            "per",
                            models.PositiveIntegerField(
                                default=1, validators=[django.core.validators.MinValueValidator(1)]
                            ),
                        ),
                        (
                            "book",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="prices",
                                to="billing.pricebook",
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("book", "meter", "size", "above"), name="price_once"),
                            models.CheckConstraint(condition=models.Q(("per__gte", 1)), name="price_per_something"),
                            models.CheckConstraint(
                                condition=models.Q(("size", ""), ("meter", "running_time"), _connector="OR"),
                                name="price_size_of_running_time",
                                violation_error_message="Only running time has a price by size.",
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Redemption",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("since", models.DateTimeField()),
                        ("until", models.DateTimeField()),
                        (
                            "coupon",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="redemptions",
                                to="billing.coupon",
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
                        "constraints": [
                            models.UniqueConstraint(fields=("organization", "coupon"), name="redemption_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="LimitException",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("max_clusters", models.PositiveIntegerField(blank=True, null=True)),
                        ("max_members", models.PositiveIntegerField(blank=True, null=True)),
                        ("max_credentials_per_cluster", models.PositiveIntegerField(blank=True, null=True)),
                        (
                            "max_memory_mib",
                            models.PositiveIntegerField(blank=True, null=True, verbose_name="max memory in MiB"),
                        ),
                        (
                            "max_disk_mib",
                            models.PositiveIntegerField(blank=True, null=True, verbose_name="max disk in MiB"),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("organization",), name="limit_exception_once")],
                    },
                ),
                migrations.CreateModel(
                    name="BillingAccount",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("currency", models.CharField(max_length=3)),
                        ("former_currencies", models.JSONField(default=dict, editable=False)),
                        ("legal_name", models.CharField(blank=True, max_length=200)),
                        ("street", models.CharField(blank=True, max_length=200)),
                        ("postcode", models.CharField(blank=True, max_length=20)),
                        ("city", models.CharField(blank=True, max_length=100)),
                        ("country", models.CharField(blank=True, max_length=2)),
                        ("vat_id", models.CharField(blank=True, max_length=30, verbose_name="VAT ID")),
                        ("email", models.EmailField(blank=True, max_length=254, verbose_name="e-mail address")),
                        (
                            "reference",
                            models.CharField(
                                blank=True, help_text="A cost centre or a purchase order.", max_length=100
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("checked_vat_id", models.CharField(db_default="", default="", editable=False, max_length=30)),
                        ("vat_confirmed_through", models.DateField(editable=False, null=True)),
                        ("vat_error", models.TextField(db_default="", default="", editable=False)),
                        ("vat_evidence", models.JSONField(db_default={}, default=dict, editable=False)),
                        ("vat_retry_at", models.DateTimeField(editable=False, null=True)),
                        (
                            "vat_status",
                            models.CharField(
                                db_default="unconfirmed", default="unconfirmed", editable=False, max_length=12
                            ),
                        ),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("organization",), name="billing_account_once")],
                    },
                ),
                migrations.CreateModel(
                    name="Seller",
                    fields=[
                        (
                            "id",
                            models.PositiveSmallIntegerField(
                                default=1, editable=False, primary_key=True, serialize=False
                            ),
                        ),
                        ("legal_name", models.CharField(blank=True, max_length=200)),
                        ("street", models.CharField(blank=True, max_length=200)),
                        ("postcode", models.CharField(blank=True, max_length=20)),
                        ("city", models.CharField(blank=True, max_length=100)),
                        ("country", models.CharField(blank=True, max_length=2)),
                        ("vat_id", models.CharField(blank=True, max_length=30, verbose_name="VAT ID")),
                        ("email", models.EmailField(blank=True, max_length=254, verbose_name="e-mail address")),
                        (
                            "tax_percent",
                            models.DecimalField(
                                blank=True,
                                decimal_places=2,
                                help_text="In percent, for buyers in the seller’s country. If empty: the standard rate in the EU, else no tax.",
                                max_digits=5,
                                null=True,
                                validators=[
                                    django.core.validators.MinValueValidator(Decimal("0")),
                                    django.core.validators.MaxValueValidator(Decimal("100")),
                                ],
                                verbose_name="domestic tax rate",
                            ),
                        ),
                        (
                            "iban",
                            models.CharField(
                                blank=True,
                                help_text="For payment by bank transfer.",
                                max_length=42,
                                verbose_name="IBAN",
                            ),
                        ),
                        (
                            "legal_notice",
                            models.CharField(
                                blank=True,
                                help_text="Printed on every invoice, such as the trade register and the directors.",
                                max_length=300,
                            ),
                        ),
                    ],
                    options={
                        "verbose_name_plural": "seller",
                        "constraints": [
                            models.CheckConstraint(condition=models.Q(("id", 1)), name="billing_seller_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Invoice",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "kind",
                            models.CharField(
                                choices=[("invoice", "Invoice"), ("credit_note", "Credit note")], max_length=12
                            ),
                        ),
                        ("month", models.DateField()),
                        ("created_at", models.DateTimeField()),
                        ("review_until", models.DateTimeField()),
                        ("number", models.CharField(blank=True, max_length=32)),
                        ("issued_on", models.DateField(blank=True, null=True)),
                        ("due_on", models.DateField(blank=True, null=True)),
                        ("seller", models.JSONField()),
                        ("buyer", models.JSONField()),
                        ("currency", models.CharField(max_length=3)),
                        (
                            "tax_category",
                            models.CharField(
                                choices=[("S", "Standard"), ("AE", "Reverse charge"), ("O", "Out of scope")],
                                max_length=2,
                            ),
                        ),
                        ("tax_percent", models.DecimalField(decimal_places=2, max_digits=5)),
                        ("net", models.BigIntegerField()),
                        ("tax", models.BigIntegerField()),
                        (
                            "credits",
                            models.ForeignKey(
                                blank=True,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="credit_notes",
                                to="billing.invoice",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("conversion", models.JSONField(blank=True, null=True)),
                        ("details_due_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "hold_reasons",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=24),
                                blank=True,
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        (
                            "mailed_reasons",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=24),
                                blank=True,
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        ("vat_evidence", models.JSONField(blank=True, null=True)),
                        ("is_allocated", models.BooleanField(editable=False, null=True)),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("credits", None)),
                                fields=("organization", "month"),
                                name="invoice_once_a_month",
                            ),
                            models.UniqueConstraint(
                                condition=models.Q(("number", ""), _negated=True),
                                fields=("number",),
                                name="invoice_number_once",
                            ),
                            models.CheckConstraint(
                                condition=models.Q(("net__gte", 0), ("tax__gte", 0)), name="invoice_not_negative"
                            ),
                        ],
                        "indexes": [
                            models.Index(
                                models.F("month"),
                                models.F("organization"),
                                condition=models.Q(("number", "")),
                                name="invoice_drafts",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Adjustment",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("month", models.DateField(verbose_name="first month")),
                        ("currency", models.CharField(max_length=3)),
                        ("amount", models.BigIntegerField()),
                        ("reason", models.CharField(max_length=150)),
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
                    name="InvoiceLine",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        ("position", models.PositiveSmallIntegerField()),
                        (
                            "kind",
                            models.CharField(
                                choices=[
                                    ("fee", "Fee"),
                                    ("usage", "Usage"),
                                    ("discount", "Discount"),
                                    ("commitment", "Commitment"),
                                    ("coupon", "Coupon"),
                                    ("trial", "Trial"),
                                    ("adjustment", "Adjustment"),
                                ],
                                max_length=12,
                            ),
                        ),
                        ("description", models.CharField(max_length=200)),
                        ("since", models.DateTimeField()),
                        ("until", models.DateTimeField()),
                        ("price_book", models.CharField(blank=True, max_length=200)),
                        (
                            "meter",
                            models.CharField(
                                blank=True,
                                choices=[
                                    ("running_time", "Running time"),
                                    ("storage", "Storage"),
                                    ("backup_storage", "Backup storage"),
                                    ("instances", "Instances"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("size", models.CharField(blank=True, max_length=32)),
                        ("quantity", models.BigIntegerField(default=0)),
                        ("above", models.BigIntegerField(default=0)),
                        ("price", models.BigIntegerField(default=0)),
                        ("per", models.PositiveIntegerField(default=1)),
                        ("amount", models.BigIntegerField()),
                        ("shares", models.JSONField(default=list)),
                        (
                            "adjustment",
                            models.ForeignKey(
                                blank=True,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="lines",
                                to="billing.adjustment",
                            ),
                        ),
                        (
                            "invoice",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE, related_name="lines", to="billing.invoice"
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("size_name", models.TextField(blank=True, db_default="", default="")),
                    ],
                    options={
                        "ordering": ["position"],
                    },
                ),
                migrations.CreateModel(
                    name="DraftProgress",
                    fields=[
                        ("month", models.DateField(primary_key=True, serialize=False)),
                        (
                            "drafted_through",
                            models.UUIDField(default=uuid.UUID("00000000-0000-0000-0000-000000000000")),
                        ),
                        ("is_finished", models.BooleanField(default=False)),
                        (
                            "standard_rates",
                            models.JSONField(default=billing.pricing.tax.list_standard_rates, null=True),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="NumberSeries",
                    fields=[
                        (
                            "kind",
                            models.CharField(
                                choices=[("invoice", "Invoice"), ("credit_note", "Credit note")],
                                max_length=12,
                                primary_key=True,
                                serialize=False,
                            ),
                        ),
                        ("last", models.PositiveIntegerField(default=0)),
                        ("is_held", models.BooleanField(default=False)),
                    ],
                    options={
                        "verbose_name_plural": "number series",
                    },
                ),
                migrations.CreateModel(
                    name="UnannouncedInvoice",
                    fields=[
                        (
                            "invoice",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.CASCADE,
                                primary_key=True,
                                related_name="+",
                                serialize=False,
                                to="billing.invoice",
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="ProviderEvent",
                    fields=[
                        ("id", models.CharField(max_length=255, primary_key=True, serialize=False)),
                        (
                            "received_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), db_index=True),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="Payer",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("customer_id", models.CharField(max_length=255, unique=True, verbose_name="ID at Stripe")),
                        ("card_id", models.CharField(blank=True, max_length=255)),
                        ("card_label", models.CharField(blank=True, max_length=100, verbose_name="card")),
                        ("requested_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "due_at",
                            models.DateTimeField(
                                db_default=django.db.models.functions.datetime.Now(),
                                db_index=True,
                                verbose_name="next check",
                            ),
                        ),
                        ("last_error", models.CharField(blank=True, max_length=200)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "account",
                            models.CharField(
                                blank=True, db_default="", default="", max_length=255, verbose_name="account at Stripe"
                            ),
                        ),
                        ("card_changed_at", models.DateTimeField(blank=True, null=True)),
                        ("checkout_id", models.CharField(blank=True, db_default="", default="", max_length=255)),
                        ("checkout_invoice", models.UUIDField(blank=True, null=True)),
                        (
                            "is_card_refused",
                            models.BooleanField(
                                db_default=False, default=False, verbose_name="card must not be retried"
                            ),
                        ),
                        ("is_elsewhere", models.BooleanField(db_default=False, default=False)),
                        ("livemode", models.BooleanField(blank=True, null=True, verbose_name="live mode")),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("organization",), name="billing_payer_once")],
                    },
                ),
                migrations.CreateModel(
                    name="Payment",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "method",
                            models.CharField(
                                choices=[
                                    ("allocation", "Allocation"),
                                    ("card", "Card"),
                                    ("bank_transfer", "Bank transfer"),
                                    ("write_off", "Write off"),
                                ],
                                max_length=16,
                            ),
                        ),
                        (
                            "outcome",
                            models.CharField(
                                choices=[("pending", "Pending"), ("succeeded", "Succeeded"), ("failed", "Failed")],
                                default="succeeded",
                                max_length=12,
                            ),
                        ),
                        ("amount", models.BigIntegerField()),
                        ("reference", models.CharField(blank=True, max_length=100)),
                        ("provider_id", models.CharField(blank=True, max_length=255, verbose_name="ID at Stripe")),
                        ("failure_code", models.CharField(blank=True, max_length=64)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        (
                            "invoice",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="payments",
                                to="billing.invoice",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "account",
                            models.CharField(
                                blank=True, db_default="", default="", max_length=255, verbose_name="account at Stripe"
                            ),
                        ),
                        (
                            "dispute_status",
                            models.CharField(
                                blank=True,
                                choices=[("open", "Open"), ("won", "Won"), ("lost", "Lost")],
                                db_default="",
                                default="",
                                max_length=8,
                            ),
                        ),
                        ("livemode", models.BooleanField(blank=True, null=True, verbose_name="live mode")),
                        ("reverses", models.UUIDField(blank=True, null=True)),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("provider_id", ""), _negated=True),
                                fields=("provider_id",),
                                name="billing_payment_once",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Receivable",
                    fields=[
                        (
                            "invoice",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.PROTECT,
                                primary_key=True,
                                related_name="receivable",
                                serialize=False,
                                to="billing.invoice",
                            ),
                        ),
                        ("check_at", models.DateTimeField(blank=True, null=True)),
                        ("warned_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "restricted_from",
                            models.DateTimeField(blank=True, null=True, verbose_name="no new clusters from"),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                condition=models.Q(("check_at__isnull", False)),
                                fields=["check_at"],
                                name="billing_receivable_check",
                            ),
                            models.Index(
                                condition=models.Q(("warned_at__isnull", False)),
                                fields=["organization"],
                                name="billing_receivable_warned",
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Budget",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("amount", models.PositiveBigIntegerField()),
                        ("currency", models.CharField(max_length=3)),
                        ("night_starts", models.TimeField()),
                        ("night_ends", models.TimeField()),
                        ("time_zone", models.CharField(max_length=64)),
                        ("revision", models.UUIDField(default=uuid.uuid4)),
                        ("armed_at", models.DateTimeField(blank=True, null=True)),
                        ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                        ("evaluated_at", models.DateTimeField(blank=True, null=True)),
                        ("spent", models.BigIntegerField(default=0)),
                        ("forecast", models.BigIntegerField(default=0)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "indexes": [models.Index(fields=["due_at"], name="budget_due")],
                        "constraints": [models.UniqueConstraint(fields=("organization",), name="budget_once")],
                    },
                ),
                migrations.CreateModel(
                    name="BudgetThreshold",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "basis",
                            models.CharField(choices=[("spent", "Spent"), ("forecast", "Forecast")], max_length=8),
                        ),
                        ("percent", models.PositiveSmallIntegerField()),
                        (
                            "action",
                            models.CharField(
                                choices=[
                                    ("tell", "Tell"),
                                    ("ask", "Ask"),
                                    ("suspend_at_night", "Suspend at night"),
                                    ("suspend", "Suspend"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("fired_at", models.DateTimeField(blank=True, null=True)),
                        ("answered_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "budget",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="thresholds",
                                to="billing.budget",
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
                        "ordering": ["percent", "basis", "action"],
                    },
                ),
                migrations.CreateModel(
                    name="RegionCost",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        ("region", models.CharField(max_length=32)),
                        ("month", models.DateField(verbose_name="from the month of")),
                        ("fixed", models.PositiveBigIntegerField(verbose_name="fixed cost a month")),
                        ("memory", models.PositiveBigIntegerField(verbose_name="a GiB of running memory, a month")),
                        ("storage", models.PositiveBigIntegerField(verbose_name="a GiB of disk or backups, a month")),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("region", "month"), name="region_cost_once")],
                    },
                ),
                migrations.CreateModel(
                    name="VatRate",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        ("country", models.CharField(max_length=2)),
                        ("month", models.DateField(verbose_name="from the month of")),
                        (
                            "percent",
                            models.DecimalField(
                                decimal_places=2,
                                max_digits=5,
                                validators=[
                                    django.core.validators.MinValueValidator(Decimal("0")),
                                    django.core.validators.MaxValueValidator(Decimal("100")),
                                ],
                            ),
                        ),
                    ],
                    options={
                        "verbose_name": "VAT rate",
                        "constraints": [models.UniqueConstraint(fields=("country", "month"), name="vat_rate_once")],
                    },
                ),
                migrations.CreateModel(
                    name="ExchangeRate",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "day",
                            models.DateField(help_text="An invoice takes the last rate within the month of its usage."),
                        ),
                        ("base", models.CharField(max_length=3)),
                        ("quote", models.CharField(max_length=3)),
                        ("rate", models.DecimalField(decimal_places=10, max_digits=18)),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("day", "base", "quote"), name="exchange_rate_once"),
                            models.CheckConstraint(condition=models.Q(("rate__gt", 0)), name="exchange_rate_positive"),
                        ],
                    },
                ),
            ]
        ),
        run_script(__file__),
    ]
