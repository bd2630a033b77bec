-- What the models of `provisioning` cannot describe. tests/released/test_account_data.py compares the result with released databases.

-- Columns of the former engine's releases, which no model has any more.
ALTER TABLE provisioning_release
    ADD coordinates varchar(120) DEFAULT '' NOT NULL,
    ADD sha256 varchar(64) DEFAULT '' NOT NULL,
    ADD main_class varchar(120) DEFAULT '' NOT NULL,
    ADD restore_class varchar(120) DEFAULT 'io.camunda.zeebe.restore.RestoreApp' NOT NULL;

-- Functions
CREATE FUNCTION provisioning_copy_tags() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
BEGIN
    UPDATE billing_resource SET tags = NEW.tags WHERE id = NEW.id AND tags <> NEW.tags;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_count_added() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    UPDATE provisioning_region AS region SET placed = placed + added.clusters
    FROM (SELECT region_id, count(*) AS clusters FROM fresh WHERE deleted_at IS NULL GROUP BY region_id) AS added
    WHERE region.slug = added.region_id;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_count_closed() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    UPDATE provisioning_region
    SET placed = CASE WHEN NEW.deleted_at IS NULL THEN placed + 1 ELSE greatest(placed - 1, 0) END
    WHERE slug = NEW.region_id;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_count_moved() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
BEGIN
    -- In one order, because another cluster may be moving the other way.
    PERFORM FROM provisioning_region WHERE slug IN (OLD.region_id, NEW.region_id) ORDER BY slug FOR NO KEY UPDATE;
    UPDATE provisioning_region SET placed = greatest(placed - 1, 0) WHERE slug = OLD.region_id;
    UPDATE provisioning_region SET placed = placed + 1 WHERE slug = NEW.region_id;
    UPDATE billing_resource SET region = NEW.region_id WHERE id = NEW.id;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_count_removed() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    UPDATE provisioning_region AS region SET placed = greatest(placed - removed.clusters, 0)
    FROM (SELECT region_id, count(*) AS clusters FROM stale WHERE deleted_at IS NULL GROUP BY region_id) AS removed
    WHERE region.slug = removed.region_id;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_keep_domain() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE check_violation USING MESSAGE = 'Clusters use the domain of ' || OLD.slug || '. Add another region instead.';
END $$;

CREATE FUNCTION provisioning_keep_size() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
BEGIN
    IF EXISTS (
        SELECT FROM provisioning_cluster
        WHERE OLD.slug IN (plan_type_id, previous_size_id) AND deleted_at IS NULL AND release_id ~ '^[1-7][.]'
    ) THEN
        RAISE check_violation USING MESSAGE = 'Clusters use the size ' || OLD.slug || '. Add another size instead.';
    END IF;
    RETURN NEW;
END $$;

CREATE FUNCTION provisioning_meter(cluster public.provisioning_cluster) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    is_running boolean := cluster.deleted_at IS NULL AND NOT cluster.is_lost AND cluster.lifecycle = 'running';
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
    PERFORM billing_set_level(cluster.id, 'running_time', cluster.plan_type_id, is_running::int, NULL);
    -- A deleted cluster's storage counts until its undo window closes, not until a slow region has removed it.
    PERFORM billing_set_level(
        cluster.id, 'storage', '', CASE WHEN cluster.deleted_at IS NULL AND NOT cluster.is_lost THEN disk_mib::bigint * brokers ELSE 0 END,
        CASE WHEN cluster.lifecycle = 'deleted' THEN coalesce(cluster.delete_after, statement_timestamp()) END
    ) FROM provisioning_plantype WHERE slug = cluster.plan_type_id;
    PERFORM billing_track_gaps(cluster.id, is_running, cluster.deleted_at IS NOT NULL);
END $$;

CREATE FUNCTION provisioning_meter_changed() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
BEGIN
    PERFORM provisioning_meter(NEW);
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_meter_size() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
BEGIN
    PERFORM provisioning_meter(cluster) FROM (
        SELECT cluster FROM provisioning_cluster AS cluster
        WHERE plan_type_id = NEW.slug AND deleted_at IS NULL ORDER BY id FOR NO KEY UPDATE
    ) AS locked;
    RETURN NULL;
END $$;

CREATE FUNCTION provisioning_placement(cluster uuid) RETURNS integer
    LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$ SELECT placement FROM provisioning_cluster WHERE id = cluster $$;

-- Triggers
CREATE TRIGGER cluster_added AFTER INSERT ON provisioning_cluster REFERENCING NEW TABLE AS fresh
    FOR EACH STATEMENT
    EXECUTE FUNCTION provisioning_count_added();
CREATE TRIGGER cluster_closed AFTER UPDATE OF deleted_at ON provisioning_cluster
    FOR EACH ROW
    WHEN (((old.deleted_at IS NULL) IS DISTINCT FROM (new.deleted_at IS NULL)))
    EXECUTE FUNCTION provisioning_count_closed();
CREATE TRIGGER cluster_lost AFTER UPDATE OF is_lost ON provisioning_cluster
    FOR EACH ROW
    WHEN ((old.is_lost <> new.is_lost))
    EXECUTE FUNCTION provisioning_meter_changed();
CREATE TRIGGER cluster_metered AFTER INSERT ON provisioning_cluster
    FOR EACH ROW
    EXECUTE FUNCTION provisioning_meter_changed();
CREATE TRIGGER cluster_metered_again AFTER UPDATE OF name, lifecycle, plan_type_id, release_id, was_healthy, delete_after, deleted_at ON provisioning_cluster
    FOR EACH ROW
    WHEN (((((((((old.name)::text IS DISTINCT FROM (new.name)::text) OR ((old.lifecycle)::text IS DISTINCT FROM (new.lifecycle)::text)) OR ((old.plan_type_id)::text IS DISTINCT FROM (new.plan_type_id)::text)) OR ((old.release_id)::text IS DISTINCT FROM (new.release_id)::text)) OR (old.was_healthy IS DISTINCT FROM new.was_healthy)) OR (old.delete_after IS DISTINCT FROM new.delete_after)) OR (old.deleted_at IS DISTINCT FROM new.deleted_at)))
    EXECUTE FUNCTION provisioning_meter_changed();
CREATE TRIGGER cluster_moved AFTER UPDATE OF region_id ON provisioning_cluster
    FOR EACH ROW
    WHEN ((((old.region_id)::text <> (new.region_id)::text) AND (old.deleted_at IS NULL)))
    EXECUTE FUNCTION provisioning_count_moved();
CREATE TRIGGER cluster_removed AFTER DELETE ON provisioning_cluster REFERENCING OLD TABLE AS stale
    FOR EACH STATEMENT
    EXECUTE FUNCTION provisioning_count_removed();
CREATE TRIGGER cluster_tagged AFTER INSERT ON provisioning_cluster
    FOR EACH ROW
    WHEN ((new.tags <> '{}'::jsonb))
    EXECUTE FUNCTION provisioning_copy_tags();
CREATE TRIGGER cluster_tagged_again AFTER UPDATE OF tags, release_id ON provisioning_cluster
    FOR EACH ROW
    WHEN (((old.tags <> new.tags) OR ((old.release_id)::text <> (new.release_id)::text)))
    EXECUTE FUNCTION provisioning_copy_tags();
CREATE TRIGGER cpu_share_in_use BEFORE UPDATE ON provisioning_plantype
    FOR EACH ROW
    WHEN ((old.cpu_millis <> new.cpu_millis))
    EXECUTE FUNCTION provisioning_keep_size();
CREATE TRIGGER domain_in_use BEFORE UPDATE OF domain ON provisioning_region
    FOR EACH ROW
    WHEN ((((old.domain)::text <> (new.domain)::text) AND (old.placed > 0)))
    EXECUTE FUNCTION provisioning_keep_domain();
CREATE TRIGGER size_in_use BEFORE UPDATE ON provisioning_plantype
    FOR EACH ROW
    WHEN (((old.brokers <> new.brokers) OR (old.partitions <> new.partitions) OR (old.replication_factor <> new.replication_factor) OR (old.memory_mib <> new.memory_mib) OR (old.disk_mib <> new.disk_mib) OR (old.heap_mib <> new.heap_mib) OR ((old.gateway)::text <> (new.gateway)::text)))
    EXECUTE FUNCTION provisioning_keep_size();
CREATE TRIGGER size_metered AFTER UPDATE OF disk_mib ON provisioning_plantype
    FOR EACH ROW
    WHEN ((old.disk_mib <> new.disk_mib))
    EXECUTE FUNCTION provisioning_meter_size();

-- Row-level security
ALTER TABLE provisioning_alertsubscription ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_alertsubscription_app ON provisioning_alertsubscription TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_alertsubscription_system ON provisioning_alertsubscription TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_backup ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_backup_app ON provisioning_backup TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_backup_system ON provisioning_backup TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_cluster ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_cluster_app ON provisioning_cluster TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_cluster_system ON provisioning_cluster TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_leftover ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_leftover_app ON provisioning_leftover TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_leftover_system ON provisioning_leftover TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_maintenancewindow ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_maintenancewindow_app ON provisioning_maintenancewindow TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_maintenancewindow_system ON provisioning_maintenancewindow TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_move ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_move_app ON provisioning_move TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_move_system ON provisioning_move TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_operation ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_operation_app ON provisioning_operation TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_operation_system ON provisioning_operation TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_operationstep ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_operationstep_app ON provisioning_operationstep TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_operationstep_system ON provisioning_operationstep TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_pendingmaintenance ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_pendingmaintenance_app ON provisioning_pendingmaintenance TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_pendingmaintenance_system ON provisioning_pendingmaintenance TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_sleepcalendar ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_sleepcalendar_app ON provisioning_sleepcalendar TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_sleepcalendar_system ON provisioning_sleepcalendar TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE provisioning_sleepstate ENABLE ROW LEVEL SECURITY;
CREATE POLICY provisioning_sleepstate_app ON provisioning_sleepstate TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY provisioning_sleepstate_system ON provisioning_sleepstate TO flowplane_system USING (true) WITH CHECK (true);

-- Rights. Both roles get all rights on a new table by default.
REVOKE INSERT, UPDATE, DELETE ON provisioning_announcement FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON provisioning_channel FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON provisioning_channel_releases FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_clusterreading FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_fleetupgrade FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_keptfigures FROM flowplane_app;
REVOKE DELETE ON provisioning_move FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON provisioning_plantype FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON provisioning_region FROM flowplane_app;
GRANT UPDATE(placed) ON TABLE provisioning_region TO flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_regionday FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON provisioning_release FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_storedfolder FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON provisioning_wavemember FROM flowplane_app;
