"""Usage, and the functions with which triggers and services write it."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models
from django.db.models.functions import Now

from billing.migrations._access import grant, protect

# They run with their caller's rights, so the web process cannot write with them.
FUNCTIONS = """
-- Returns the time at which a change takes effect: now, or the end of the closed periods if that is later.
CREATE FUNCTION billing_lock_resource(resource uuid) RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared('billing_closedperiod'::regclass::oid::bigint);
    PERFORM FROM billing_resource WHERE id = resource FOR NO KEY UPDATE;
    RETURN greatest(
        date_trunc('second', statement_timestamp(), 'UTC'),
        (SELECT max(month) + interval '1 month' FROM billing_closedperiod) AT TIME ZONE 'UTC'
    );
END $$;

-- From now on the resource uses this level of the meter, until `ends` if that is given.
CREATE FUNCTION billing_set_level(resource uuid, of_meter text, new_size text, new_level bigint, ends timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at timestamptz := billing_lock_resource(resource);
BEGIN
    ends := date_trunc('second', ends, 'UTC');
    -- The clock may have gone back, and spans must not overlap.
    SELECT greatest(at, max(since)) INTO at FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter;
    IF EXISTS (
        SELECT FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter
            AND (size, level, until) IS NOT DISTINCT FROM (new_size, new_level, ends)
    ) THEN
        RETURN;
    END IF;
    DELETE FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter AND since = at;
    UPDATE billing_usagespan SET until = at
    WHERE resource_id = resource AND meter = of_meter AND (until IS NULL OR until > at);
    INSERT INTO billing_usagespan (organization_id, resource_id, meter, size, level, since, until)
    SELECT organization_id, id, of_meter, new_size, new_level, at, ends FROM billing_resource
    WHERE id = resource AND new_level > 0 AND (ends IS NULL OR ends > at);
END $$;

-- Running time is a gap until a reading covers it. What is unread when the resource is gone is lost.
CREATE FUNCTION billing_track_gaps(resource uuid, is_running boolean, is_gone boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at timestamptz := billing_lock_resource(resource);
BEGIN
    IF is_running THEN
        INSERT INTO billing_instancegap (organization_id, resource_id, since)
        SELECT organization_id, id, at FROM billing_resource
        WHERE id = resource
            AND NOT EXISTS (SELECT FROM billing_instancegap WHERE resource_id = resource AND until IS NULL);
        RETURN;
    END IF;
    DELETE FROM billing_instancegap WHERE resource_id = resource AND until IS NULL AND since >= at;
    UPDATE billing_instancegap SET until = coalesce(until, at), is_lost = is_gone
    WHERE resource_id = resource AND NOT is_lost;
END $$;
"""

DROP_FUNCTIONS = "DROP FUNCTION billing_track_gaps, billing_set_level, billing_lock_resource"

METERS = [
    ("running_time", "Running time"),
    ("storage", "Storage"),
    ("backup_storage", "Backup storage"),
    ("instances", "Instances"),
]


def _organization():
    return "organization", models.ForeignKey(on_delete=models.PROTECT, related_name="+", to="tenants.organization")


def _of_resource(**options):
    return [
        ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
        _organization(),
        ("resource", models.ForeignKey(on_delete=models.PROTECT, related_name="+", to="billing.resource", **options)),
    ]


class Migration(migrations.Migration):
    dependencies = [("billing", "0002_row_level_security")]

    operations = [
        migrations.CreateModel(
            name="Resource",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                _organization(),
                ("name", models.CharField(max_length=50)),
                ("kind", models.CharField(max_length=16)),
                ("region", models.CharField(max_length=32)),
                ("metered_since", models.DateTimeField(db_default=Now())),
                ("unmetered_timeline", models.PositiveIntegerField(blank=True, null=True)),
                ("measure_due_at", models.DateTimeField(blank=True, null=True)),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(measure_due_at__isnull=False),
                        fields=["measure_due_at"],
                        name="resource_measure",
                    )
                ]
            },
        ),
        migrations.CreateModel(
            name="UsageSpan",
            fields=[
                *_of_resource(),
                ("meter", models.CharField(choices=METERS, max_length=16)),
                ("size", models.CharField(blank=True, max_length=32)),
                ("level", models.BigIntegerField()),
                ("since", models.DateTimeField()),
                ("until", models.DateTimeField(blank=True, null=True)),
            ],
        ),
        migrations.CreateModel(
            name="InstanceCounter",
            fields=[
                *_of_resource(db_index=False),
                ("timeline", models.PositiveIntegerField()),
                ("first_hour", models.IntegerField()),
                ("counts", models.JSONField()),
                ("read_at", models.DateTimeField()),
                ("is_complete", models.BooleanField(default=False)),
            ],
            options={"constraints": [models.UniqueConstraint(fields=("resource", "timeline"), name="counter_once")]},
        ),
        migrations.CreateModel(
            name="InstanceCount",
            fields=[
                *_of_resource(db_index=False),
                ("hour", models.DateTimeField()),
                ("instances", models.BigIntegerField()),
            ],
            options={
                "indexes": [
                    models.Index(fields=["organization", "hour"], include=("resource", "instances"), name="count_hour")
                ]
            },
        ),
        migrations.CreateModel(
            name="LateCount",
            fields=[
                *_of_resource(db_index=False),
                ("hour", models.DateTimeField()),
                ("instances", models.BigIntegerField()),
                ("read_at", models.DateTimeField(db_default=Now())),
            ],
        ),
        migrations.CreateModel(
            name="InstanceGap",
            fields=[
                *_of_resource(),
                ("since", models.DateTimeField()),
                ("until", models.DateTimeField(blank=True, null=True)),
                ("is_lost", models.BooleanField(db_default=False, default=False)),
            ],
        ),
        migrations.CreateModel(
            name="FoldedUsage",
            fields=[
                *_of_resource(db_index=False),
                ("meter", models.CharField(choices=METERS, max_length=16)),
                ("size", models.CharField(blank=True, max_length=32)),
                ("since", models.DateTimeField()),
                ("quantities", ArrayField(models.BigIntegerField())),
            ],
        ),
        migrations.CreateModel(
            name="ClosedPeriod",
            fields=[
                ("month", models.DateField(primary_key=True, serialize=False)),
                ("closed_at", models.DateTimeField(db_default=Now())),
                ("final_at", models.DateTimeField(blank=True, null=True)),
                ("folded_at", models.DateTimeField(blank=True, null=True)),
            ],
        ),
        protect(
            "billing_resource",
            "billing_usagespan",
            "billing_instancecounter",
            "billing_instancecount",
            "billing_latecount",
            "billing_instancegap",
            "billing_foldedusage",
        ),
        grant("billing_closedperiod"),
        migrations.RunSQL([FUNCTIONS], DROP_FUNCTIONS),
    ]
