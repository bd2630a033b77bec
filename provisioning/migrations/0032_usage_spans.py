"""The database meters each cluster's running time and storage, whoever changes the cluster (docs/billing/usage.md).

Not atomic: each part is a transaction of its own, so that no lock on the table is held while its rows are metered.
"""

from django.db import migrations, models

# A resource is created with its cluster. One that is created for a cluster that has been healthy has missed some of its
# instances: the cluster is adopted, or older than this migration.
METERING = """
CREATE OR REPLACE FUNCTION provisioning_meter(cluster provisioning_cluster) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_running boolean := cluster.deleted_at IS NULL AND cluster.lifecycle = 'running';
BEGIN
    IF cluster.drill_of_id IS NOT NULL OR NOT starts_with(cluster.release_id, '1.') THEN
        RETURN;
    END IF;
    PERFORM billing_lock_resource(cluster.id);
    INSERT INTO billing_resource (id, organization_id, name, kind, region, unmetered_timeline, measure_due_at)
    VALUES (
        cluster.id, cluster.organization_id, cluster.name, 'cluster', cluster.region_id,
        CASE WHEN cluster.was_healthy THEN cluster.data_epoch END,
        CASE WHEN cluster.was_healthy THEN statement_timestamp() END
    )
    ON CONFLICT (id) DO UPDATE SET name = excluded.name WHERE billing_resource.name <> excluded.name;
    IF NOT cluster.was_healthy THEN
        RETURN;
    END IF;
    PERFORM billing_set_level(cluster.id, 'running_time', cluster.plan_type_id, is_running::int, NULL);
    -- A deleted cluster's storage counts until its undo window closes, not until a slow region has removed it.
    PERFORM billing_set_level(
        cluster.id, 'storage', '', CASE WHEN cluster.deleted_at IS NULL THEN disk_mib::bigint * brokers ELSE 0 END,
        CASE WHEN cluster.lifecycle = 'deleted' THEN coalesce(cluster.delete_after, statement_timestamp()) END
    ) FROM provisioning_plantype WHERE slug = cluster.plan_type_id;
    PERFORM billing_track_gaps(cluster.id, is_running, cluster.deleted_at IS NOT NULL);
END $$;

CREATE OR REPLACE FUNCTION provisioning_meter_changed() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM provisioning_meter(NEW);
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION provisioning_meter_size() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM provisioning_meter(cluster) FROM (
        SELECT cluster FROM provisioning_cluster AS cluster
        WHERE plan_type_id = NEW.slug AND deleted_at IS NULL ORDER BY id FOR NO KEY UPDATE
    ) AS locked;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER cluster_metered AFTER INSERT ON provisioning_cluster FOR EACH ROW
EXECUTE FUNCTION provisioning_meter_changed();

-- A reconciliation writes only the columns that have changed, so an ordinary one does not reach the condition.
CREATE OR REPLACE TRIGGER cluster_metered_again
AFTER UPDATE OF name, lifecycle, plan_type_id, release_id, was_healthy, delete_after, deleted_at ON provisioning_cluster
FOR EACH ROW WHEN (
    (OLD.name, OLD.lifecycle, OLD.plan_type_id, OLD.release_id, OLD.was_healthy, OLD.delete_after, OLD.deleted_at)
    IS DISTINCT FROM
    (NEW.name, NEW.lifecycle, NEW.plan_type_id, NEW.release_id, NEW.was_healthy, NEW.delete_after, NEW.deleted_at)
) EXECUTE FUNCTION provisioning_meter_changed();

CREATE OR REPLACE TRIGGER size_metered AFTER UPDATE OF disk_mib ON provisioning_plantype FOR EACH ROW
WHEN (OLD.disk_mib <> NEW.disk_mib) EXECUTE FUNCTION provisioning_meter_size();
"""

UNMETERING = """
DROP TRIGGER size_metered ON provisioning_plantype;
DROP TRIGGER cluster_metered_again ON provisioning_cluster;
DROP TRIGGER cluster_metered ON provisioning_cluster;
DROP FUNCTION provisioning_meter_size();
DROP FUNCTION provisioning_meter_changed();
DROP FUNCTION provisioning_meter(provisioning_cluster);
"""

# A deleted cluster counts while the store may hold something of it. Each row is locked, so that a concurrent change
# comes wholly before or after it.
FILL = """
SELECT count(provisioning_meter(cluster)) FROM (
    SELECT cluster FROM provisioning_cluster AS cluster
    WHERE deleted_at IS NULL OR archive_days > 0
        OR id IN (SELECT cluster_id FROM provisioning_backup WHERE state = 'completed')
    ORDER BY id FOR NO KEY UPDATE
) AS locked
"""


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("provisioning", "0031_engine_release_1_5"), ("billing", "0003_meters")]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="usage_due_at",
            field=models.DateTimeField(blank=True, editable=False, null=True),
        ),
        migrations.RunSQL([METERING], UNMETERING),
        migrations.RunSQL(FILL, migrations.RunSQL.noop),
    ]
