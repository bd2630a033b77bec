"""Lets unused clusters sleep. Their running time is not billed meanwhile, and is added up by month instead."""

from importlib import import_module

from django.db import migrations, models

from billing.migrations._access import protect

BEFORE = import_module("provisioning.migrations.0072_automatic_growth").AFTER
AFTER = BEFORE.replace(
    "cluster.lifecycle = 'running'", "cluster.lifecycle = 'running' AND cluster.asleep_since IS NULL"
)

FOLLOWING = """
CREATE FUNCTION provisioning_count_sleep() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp SET timezone = 'UTC' AS $$
DECLARE
    previous jsonb := NEW.unchecked_sleeps -> -1;
    began bigint := floor(extract(epoch FROM OLD.asleep_since));
BEGIN
    IF NEW.lifecycle <> 'running' OR NEW.is_lost THEN
        NEW.asleep_since := NULL;
        NEW.is_asleep := false;
    ELSIF NEW.asleep_since IS NOT NULL AND NEW.plan_type_id <> OLD.plan_type_id THEN
        NEW.asleep_since := statement_timestamp();
    END IF;
    IF OLD.asleep_since IS NULL THEN
        -- The instances were read at that time, and a node that starts another one does not agree to sleep.
        PERFORM billing_lock_resource(NEW.id);
        DELETE FROM billing_instancegap
        WHERE resource_id = NEW.id AND until IS NULL AND since >= date_trunc('second', NEW.asleep_since);
    ELSIF NEW.asleep_since IS DISTINCT FROM OLD.asleep_since AND OLD.asleep_since < statement_timestamp() THEN
        INSERT INTO provisioning_slepttime AS slept (organization_id, cluster_id, month, size, seconds)
        SELECT OLD.organization_id, OLD.id, month, OLD.plan_type_id, extract(
            epoch FROM least(statement_timestamp(), month + interval '1 month') - greatest(OLD.asleep_since, month)
        )
        FROM generate_series(date_trunc('month', OLD.asleep_since), statement_timestamp(), '1 month') AS month
        ON CONFLICT (cluster_id, month, size) DO UPDATE SET seconds = slept.seconds + excluded.seconds;
        -- A rollout begins the sleep anew at each step, which must not lengthen the list.
        IF previous ->> 'size' = OLD.plan_type_id AND (previous -> 'until')::bigint >= began THEN
            began := (previous -> 'since')::bigint;
            NEW.unchecked_sleeps := NEW.unchecked_sleeps - -1;
        END IF;
        NEW.unchecked_sleeps := NEW.unchecked_sleeps || jsonb_build_object(
            'size', OLD.plan_type_id, 'since', began, 'until', floor(extract(epoch FROM statement_timestamp()))
        );
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER cluster_sleep_counted BEFORE UPDATE OF asleep_since, lifecycle, is_lost, plan_type_id
ON provisioning_cluster FOR EACH ROW WHEN (OLD.asleep_since IS NOT NULL OR NEW.asleep_since IS NOT NULL)
EXECUTE FUNCTION provisioning_count_sleep();

CREATE TRIGGER cluster_slept AFTER UPDATE OF asleep_since ON provisioning_cluster FOR EACH ROW
WHEN (OLD.asleep_since IS DISTINCT FROM NEW.asleep_since) EXECUTE FUNCTION provisioning_meter_changed();
"""
UNFOLLOWING = """
DROP TRIGGER cluster_slept ON provisioning_cluster;
DROP FUNCTION provisioning_count_sleep() CASCADE;
"""
_FLAGS = ("sleeps_when_unused", "sleeps_with_webhooks", "is_sleep_confirmed", "is_asleep")
_TIMES = ("asleep_since", "unchanged_since", "unchanged_until")


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0072_automatic_growth")]

    operations = [
        *(
            migrations.AddField("cluster", name, models.BooleanField(db_default=False, default=False, editable=False))
            for name in _FLAGS
        ),
        *(migrations.AddField("cluster", name, models.DateTimeField(editable=False, null=True)) for name in _TIMES),
        migrations.AddField(
            "cluster", "unchecked_sleeps", models.JSONField(db_default=[], default=list, editable=False)
        ),
        migrations.CreateModel(
            name="SleptTime",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("organization", models.ForeignKey("tenants.organization", models.PROTECT, related_name="+")),
                (
                    "cluster",
                    models.ForeignKey("provisioning.cluster", models.CASCADE, related_name="+", db_index=False),
                ),
                ("month", models.DateField()),
                ("size", models.CharField(max_length=32)),
                ("seconds", models.BigIntegerField()),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("cluster", "month", "size"), name="slept_time_once")]
            },
        ),
        protect("provisioning_slepttime"),
        migrations.RunSQL([AFTER, FOLLOWING], [UNFOLLOWING, BEFORE]),
    ]
