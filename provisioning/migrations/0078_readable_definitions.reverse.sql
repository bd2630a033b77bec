-- Written by `make migrations`. The current definitions are in provisioning/models/database/.

SET LOCAL check_function_bodies = off;

CREATE OR REPLACE FUNCTION public.provisioning_meter(cluster provisioning_cluster)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
DECLARE
    is_running boolean := cluster.deleted_at IS NULL AND NOT cluster.is_lost AND cluster.lifecycle = 'running' AND cluster.asleep_since IS NULL;
BEGIN
    IF cluster.drill_of_id IS NOT NULL OR cluster.release_id !~ '^[1-7][.]' THEN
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
    PERFORM billing_set_level(cluster.id, 'running_time', provisioning_billed_size(cluster), is_running::int, NULL);
    -- A deleted cluster's storage counts until its undo window closes, not until a slow region has removed it.
    PERFORM billing_set_level(
        cluster.id, 'storage', '', CASE WHEN cluster.deleted_at IS NULL AND NOT cluster.is_lost THEN greatest(greatest(disk_mib, cluster.expanded_disk_mib)::bigint * brokers, cluster.uneven_disks_mib) ELSE 0 END,
        CASE WHEN cluster.lifecycle = 'deleted' THEN coalesce(cluster.delete_after, statement_timestamp()) END
    ) FROM provisioning_plantype WHERE slug = provisioning_billed_size(cluster);
    PERFORM billing_track_gaps(cluster.id, is_running, cluster.deleted_at IS NOT NULL);
END $function$;
REVOKE EXECUTE ON ROUTINE provisioning_meter(provisioning_cluster) FROM PUBLIC, flowplane_app, flowplane_system;
GRANT EXECUTE ON ROUTINE provisioning_meter(provisioning_cluster) TO PUBLIC;
