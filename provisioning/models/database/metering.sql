-- What is billed for a cluster. Every change of a cluster's row records its usage in the same transaction, whichever
-- process or release makes it. billing/models/database/usage.sql has the functions that write the usage.

-- Returns the size that is billed. During a resize, that is still the previous size.
-- A conversion to replicas goes back by a resize of its own, whose previous size is the one that has failed.
CREATE FUNCTION provisioning_billed_size(cluster provisioning_cluster) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE
        WHEN cluster.size_until_disk_id IS NOT NULL THEN cluster.size_until_disk_id
        WHEN cluster.is_converting AND replication_factor = 1 THEN slug
        ELSE coalesce(cluster.previous_size_id, slug)
    END
    FROM provisioning_plantype WHERE slug = cluster.plan_type_id
$$;

-- Records a cluster's running time and storage from now on. A repeated call changes nothing.
CREATE FUNCTION provisioning_meter(cluster provisioning_cluster) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    -- Health does not count: a degraded cluster is billed. One that sleeps or is in a lost region is not.
    is_running boolean := cluster.deleted_at IS NULL AND NOT cluster.is_lost
        AND cluster.lifecycle = 'running' AND cluster.asleep_since IS NULL;
BEGIN
    -- The copy of a restore test is free, and so is a former engine, whose releases begin with 8.
    IF cluster.drill_of_id IS NOT NULL OR cluster.release_id !~ '^[1-7][.]' THEN
        RETURN;
    END IF;
    PERFORM billing_lock_resource(cluster.id);
    -- A cluster that has been healthy before it gets its resource, such as an adopted one, has unmetered instances.
    INSERT INTO billing_resource (id, organization_id, name, kind, region, unmetered_timeline, measure_due_at)
    VALUES (
        cluster.id, cluster.organization_id, cluster.name, 'cluster', cluster.region_id,
        CASE WHEN cluster.was_healthy THEN cluster.data_epoch END,
        CASE WHEN cluster.was_healthy THEN statement_timestamp() END
    )
    ON CONFLICT (id) DO UPDATE SET name = excluded.name WHERE billing_resource.name <> excluded.name;
    -- Billing begins when the cluster is healthy for the first time.
    IF NOT cluster.was_healthy THEN
        RETURN;
    END IF;
    PERFORM billing_set_level(cluster.id, 'running_time', provisioning_billed_size(cluster), is_running::int, NULL);
    -- A deleted cluster's storage counts until its undo window closes, not until a slow region has removed it.
    PERFORM billing_set_level(
        cluster.id, 'storage', '',
        -- The MiB of all nodes' disks. While an expansion has reached only some nodes, their sum is `uneven_disks_mib`.
        CASE WHEN cluster.deleted_at IS NULL AND NOT cluster.is_lost
            THEN greatest(greatest(disk_mib, cluster.expanded_disk_mib)::bigint * brokers, cluster.uneven_disks_mib)
            ELSE 0 END,
        CASE WHEN cluster.lifecycle = 'deleted' THEN coalesce(cluster.delete_after, statement_timestamp()) END
    ) FROM provisioning_plantype WHERE slug = provisioning_billed_size(cluster);
    PERFORM billing_track_gaps(cluster.id, is_running, cluster.deleted_at IS NOT NULL);
END $$;

-- SECURITY DEFINER: the web role changes clusters, but must not write usage itself.
CREATE FUNCTION provisioning_meter_changed() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM provisioning_meter(NEW);
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_metered
    AFTER INSERT ON provisioning_cluster
    FOR EACH ROW
    EXECUTE FUNCTION provisioning_meter_changed();

-- If `provisioning_meter` comes to read another column that can change, one of these triggers must watch it.
-- A reconciliation writes only the columns that have changed, so an ordinary one fires none of them.
CREATE TRIGGER cluster_metered_again
    AFTER UPDATE OF name, lifecycle, plan_type_id, release_id, was_healthy, delete_after, deleted_at
    ON provisioning_cluster
    FOR EACH ROW WHEN (
        OLD.name IS DISTINCT FROM NEW.name
        OR OLD.lifecycle IS DISTINCT FROM NEW.lifecycle
        OR OLD.plan_type_id IS DISTINCT FROM NEW.plan_type_id
        OR OLD.release_id IS DISTINCT FROM NEW.release_id
        OR OLD.was_healthy IS DISTINCT FROM NEW.was_healthy
        OR OLD.delete_after IS DISTINCT FROM NEW.delete_after
        OR OLD.deleted_at IS DISTINCT FROM NEW.deleted_at
    )
    EXECUTE FUNCTION provisioning_meter_changed();

CREATE TRIGGER cluster_lost
    AFTER UPDATE OF is_lost ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.is_lost <> NEW.is_lost)
    EXECUTE FUNCTION provisioning_meter_changed();

CREATE TRIGGER cluster_resized
    AFTER UPDATE OF previous_size_id, size_until_disk_id ON provisioning_cluster
    FOR EACH ROW WHEN (
        OLD.previous_size_id IS DISTINCT FROM NEW.previous_size_id
        OR OLD.size_until_disk_id IS DISTINCT FROM NEW.size_until_disk_id
    )
    EXECUTE FUNCTION provisioning_meter_changed();

CREATE TRIGGER cluster_expanded
    AFTER UPDATE OF expanded_disk_mib, uneven_disks_mib ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.expanded_disk_mib <> NEW.expanded_disk_mib OR OLD.uneven_disks_mib <> NEW.uneven_disks_mib)
    EXECUTE FUNCTION provisioning_meter_changed();

CREATE TRIGGER cluster_slept
    AFTER UPDATE OF asleep_since ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.asleep_since IS DISTINCT FROM NEW.asleep_since)
    EXECUTE FUNCTION provisioning_meter_changed();

-- Meters the clusters of a size again after its disk has changed.
CREATE FUNCTION provisioning_meter_size() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM provisioning_meter(cluster) FROM (
        SELECT cluster FROM provisioning_cluster AS cluster
        WHERE plan_type_id = NEW.slug AND deleted_at IS NULL ORDER BY id FOR NO KEY UPDATE
    ) AS locked;
    RETURN NULL;
END $$;

CREATE TRIGGER size_metered
    AFTER UPDATE OF disk_mib ON provisioning_plantype
    FOR EACH ROW WHEN (OLD.disk_mib <> NEW.disk_mib)
    EXECUTE FUNCTION provisioning_meter_size();

-- Copies a cluster's tags to its resource, by which costs are grouped.
CREATE FUNCTION provisioning_copy_tags() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    UPDATE billing_resource SET tags = NEW.tags WHERE id = NEW.id AND tags <> NEW.tags;
    RETURN NULL;
END $$;

-- Triggers fire in the order of their names, so these two follow `cluster_metered`, which creates the resource.
CREATE TRIGGER cluster_tagged
    AFTER INSERT ON provisioning_cluster
    FOR EACH ROW WHEN (NEW.tags <> '{}')
    EXECUTE FUNCTION provisioning_copy_tags();

-- A cluster on a former engine gets its resource only with a new release.
CREATE TRIGGER cluster_tagged_again
    AFTER UPDATE OF tags, release_id ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.tags <> NEW.tags OR OLD.release_id <> NEW.release_id)
    EXECUTE FUNCTION provisioning_copy_tags();
