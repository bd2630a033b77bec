"""Price books, coupons, the history of subscriptions, and more limits."""

import uuid

import django.core.validators
import django.db.models.deletion
from django.db import migrations, models

from billing.migrations._access import grant, protect

# The web process reads the published books of all plans and its organization's own, the coupon whose code the caller
# has presented, and the coupons that its organization has redeemed. A policy's subquery obeys that table's policy.
POLICIES = """
ALTER TABLE billing_pricebook ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_pricebook_system ON billing_pricebook TO flowplane_system USING (true) WITH CHECK (true);
CREATE POLICY billing_pricebook_app ON billing_pricebook TO flowplane_app USING (
    published_at IS NOT NULL
    AND (organization_id IS NULL OR organization_id = NULLIF(current_setting('flowplane.organization', true), '')::uuid)
);
ALTER TABLE billing_price ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_price_system ON billing_price TO flowplane_system USING (true) WITH CHECK (true);
CREATE POLICY billing_price_app ON billing_price TO flowplane_app
    USING (EXISTS (SELECT FROM billing_pricebook AS book WHERE book.id = book_id));
ALTER TABLE billing_coupon ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_coupon_system ON billing_coupon TO flowplane_system USING (true) WITH CHECK (true);
CREATE POLICY billing_coupon_presented ON billing_coupon TO flowplane_app
    USING ('coupon:' || code = current_setting('flowplane.presented', true));
CREATE POLICY billing_coupon_redeemed ON billing_coupon FOR SELECT TO flowplane_app
    USING (EXISTS (SELECT FROM billing_redemption WHERE coupon_id = billing_coupon.id));
CREATE POLICY billing_redemption_from_now ON billing_redemption AS RESTRICTIVE FOR INSERT TO flowplane_app WITH CHECK (
    since BETWEEN date_trunc('second', now()) AND clock_timestamp()
    AND until = since + (SELECT make_interval(months => months) FROM billing_coupon WHERE id = coupon_id)
);
"""

# A change may have waited for the row's lock, so only the clock's time keeps the changes in order.
KEEP_HISTORY = """
CREATE FUNCTION billing_keep_subscription() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO billing_pastsubscription (organization_id, until)
        VALUES (NEW.organization_id, date_trunc('second', NEW.created_at));
    ELSIF TG_OP = 'DELETE' OR (OLD.plan_id, OLD.trial_until) IS DISTINCT FROM (NEW.plan_id, NEW.trial_until) THEN
        INSERT INTO billing_pastsubscription (organization_id, plan_id, trial_until, until)
        VALUES (OLD.organization_id, OLD.plan_id, OLD.trial_until, date_trunc('second', clock_timestamp()));
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER keep_history AFTER INSERT OR UPDATE OR DELETE ON billing_subscription
    FOR EACH ROW EXECUTE FUNCTION billing_keep_subscription();
"""

# The lock on the book makes a change of a price wait for a publication that is under way.
FREEZE_BOOKS = """
CREATE FUNCTION billing_freeze_book() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
END $$;
CREATE TRIGGER freeze_published BEFORE UPDATE OR DELETE ON billing_pricebook
    FOR EACH ROW WHEN (OLD.published_at IS NOT NULL) EXECUTE FUNCTION billing_freeze_book();

CREATE FUNCTION billing_freeze_price() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (
        SELECT count(published_at) > 0
        FROM (SELECT published_at FROM billing_pricebook WHERE id IN (OLD.book_id, NEW.book_id) FOR SHARE) AS books
    ) THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER freeze_published AFTER INSERT OR UPDATE OR DELETE ON billing_price
    FOR EACH ROW EXECUTE FUNCTION billing_freeze_price();
"""


class Migration(migrations.Migration):
    dependencies = [("billing", "0003_meters")]

    operations = [
        migrations.AddField(
            model_name="plan",
            name="max_disk_mib",
            field=models.PositiveIntegerField(
                blank=True,
                help_text="The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit.",
                null=True,
                verbose_name="max disk in MiB",
            ),
        ),
        migrations.AddField(
            model_name="plan",
            name="max_memory_mib",
            field=models.PositiveIntegerField(
                blank=True,
                help_text="The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit.",
                null=True,
                verbose_name="max memory in MiB",
            ),
        ),
        migrations.AddField(
            model_name="subscription",
            name="trial_until",
            field=models.DateTimeField(blank=True, help_text="Everything is free from now until this time.", null=True),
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
                ("max_redemptions", models.PositiveIntegerField(blank=True, help_text="Empty: no limit.", null=True)),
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
                                ("amount_off__gt", 0), ("percent_off", 0), models.Q(("currency", ""), _negated=True)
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
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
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
            options={
                "abstract": False,
            },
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
                ("discount_percent", models.PositiveSmallIntegerField(default=0, verbose_name="discount in percent")),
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
                        on_delete=django.db.models.deletion.PROTECT, related_name="price_books", to="billing.plan"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Price",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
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
                    models.PositiveIntegerField(default=1, validators=[django.core.validators.MinValueValidator(1)]),
                ),
                (
                    "book",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="prices", to="billing.pricebook"
                    ),
                ),
            ],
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
                        on_delete=django.db.models.deletion.PROTECT, related_name="redemptions", to="billing.coupon"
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
                ("max_disk_mib", models.PositiveIntegerField(blank=True, null=True, verbose_name="max disk in MiB")),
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
        migrations.AddConstraint(
            model_name="pricebook",
            constraint=models.UniqueConstraint(
                condition=models.Q(("version__isnull", False)),
                fields=("plan", "organization", "currency", "version"),
                name="price_book_version_once",
                nulls_distinct=False,
            ),
        ),
        migrations.AddConstraint(
            model_name="pricebook",
            constraint=models.CheckConstraint(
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
        ),
        migrations.AddConstraint(
            model_name="pricebook",
            constraint=models.CheckConstraint(
                condition=models.Q(("valid_until", None), ("organization__isnull", False), _connector="OR"),
                name="price_book_of_plan_never_ends",
                violation_error_message="Only a book for one organization can end. A new version replaces a plan’s.",
            ),
        ),
        migrations.AddConstraint(
            model_name="pricebook",
            constraint=models.CheckConstraint(
                condition=models.Q(("discount_percent__lte", 100)),
                name="price_book_discount_at_most_all",
                violation_error_message="A discount is at most 100 percent.",
            ),
        ),
        migrations.AddConstraint(
            model_name="price",
            constraint=models.UniqueConstraint(fields=("book", "meter", "size", "above"), name="price_once"),
        ),
        migrations.AddConstraint(
            model_name="price",
            constraint=models.CheckConstraint(condition=models.Q(("per__gte", 1)), name="price_per_something"),
        ),
        migrations.AddConstraint(
            model_name="price",
            constraint=models.CheckConstraint(
                condition=models.Q(("size", ""), ("meter", "running_time"), _connector="OR"),
                name="price_size_of_running_time",
                violation_error_message="Only running time has a price by size.",
            ),
        ),
        migrations.AddConstraint(
            model_name="redemption",
            constraint=models.UniqueConstraint(fields=("organization", "coupon"), name="redemption_once"),
        ),
        grant("billing_pricebook", "billing_price"),
        grant("billing_coupon", web="SELECT, UPDATE (redemption_count)"),
        protect("billing_pastsubscription", "billing_limitexception"),
        protect("billing_redemption", web="SELECT, INSERT"),
        migrations.RunSQL(POLICIES, migrations.RunSQL.noop),
        migrations.RunSQL(KEEP_HISTORY, "DROP FUNCTION billing_keep_subscription CASCADE"),
        migrations.RunSQL(FREEZE_BOOKS, "DROP FUNCTION billing_freeze_book, billing_freeze_price CASCADE"),
    ]
