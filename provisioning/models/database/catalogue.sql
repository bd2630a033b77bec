-- Refuses the edits of sizes and regions that would change clusters without an operation.

-- A size is fixed while a cluster has it, or may roll back to it. Former engines do not count.
CREATE FUNCTION provisioning_keep_size() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
BEGIN
    IF EXISTS (
        SELECT FROM provisioning_cluster
        WHERE OLD.slug IN (plan_type_id, previous_size_id) AND deleted_at IS NULL AND release_id ~ '^[1-7][.]'
    ) THEN
        RAISE check_violation USING MESSAGE = 'Clusters use the size ' || OLD.slug || '. Add another size instead.';
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER size_in_use
    BEFORE UPDATE ON provisioning_plantype
    FOR EACH ROW WHEN (
        OLD.brokers <> NEW.brokers
        OR OLD.partitions <> NEW.partitions
        OR OLD.replication_factor <> NEW.replication_factor
        OR OLD.memory_mib <> NEW.memory_mib
        OR OLD.disk_mib <> NEW.disk_mib
        OR OLD.heap_mib <> NEW.heap_mib
        OR OLD.gateway <> NEW.gateway
    )
    EXECUTE FUNCTION provisioning_keep_size();

CREATE TRIGGER cpu_share_in_use
    BEFORE UPDATE ON provisioning_plantype
    FOR EACH ROW WHEN (OLD.cpu_millis <> NEW.cpu_millis)
    EXECUTE FUNCTION provisioning_keep_size();

CREATE TRIGGER cells_in_use
    BEFORE UPDATE ON provisioning_plantype
    FOR EACH ROW WHEN (OLD.cells <> NEW.cells)
    EXECUTE FUNCTION provisioning_keep_size();

-- A region's domain is part of its clusters' addresses.
CREATE FUNCTION provisioning_keep_domain() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    RAISE check_violation USING MESSAGE = 'Clusters use the domain of ' || OLD.slug || '. Add another region instead.';
END $$;

CREATE TRIGGER domain_in_use
    BEFORE UPDATE OF domain ON provisioning_region
    FOR EACH ROW WHEN (OLD.domain <> NEW.domain AND OLD.placed > 0)
    EXECUTE FUNCTION provisioning_keep_domain();
