-- Keeps `provisioning_region.placed` equal to the number of clusters in the region, so that a placement counts no rows.
-- SECURITY DEFINER: the web role creates clusters, but cannot write regions.

-- Runs once for a statement, because many rows may come at once.
CREATE FUNCTION provisioning_count_added() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
BEGIN
    UPDATE provisioning_region AS region SET placed = placed + added.clusters
    FROM (SELECT region_id, count(*) AS clusters FROM fresh WHERE deleted_at IS NULL GROUP BY region_id) AS added
    WHERE region.slug = added.region_id;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_added
    AFTER INSERT ON provisioning_cluster REFERENCING NEW TABLE AS fresh
    FOR EACH STATEMENT
    EXECUTE FUNCTION provisioning_count_added();

-- Runs once for a statement too. A row with `deleted_at` has been subtracted before.
CREATE FUNCTION provisioning_count_removed() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
BEGIN
    UPDATE provisioning_region AS region SET placed = greatest(placed - removed.clusters, 0)
    FROM (SELECT region_id, count(*) AS clusters FROM stale WHERE deleted_at IS NULL GROUP BY region_id) AS removed
    WHERE region.slug = removed.region_id;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_removed
    AFTER DELETE ON provisioning_cluster REFERENCING OLD TABLE AS stale
    FOR EACH STATEMENT
    EXECUTE FUNCTION provisioning_count_removed();

-- A cluster stops counting when its deletion has finished.
CREATE FUNCTION provisioning_count_closed() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
BEGIN
    UPDATE provisioning_region
    SET placed = CASE WHEN NEW.deleted_at IS NULL THEN placed + 1 ELSE greatest(placed - 1, 0) END
    WHERE slug = NEW.region_id;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_closed
    AFTER UPDATE OF deleted_at ON provisioning_cluster
    FOR EACH ROW WHEN ((OLD.deleted_at IS NULL) IS DISTINCT FROM (NEW.deleted_at IS NULL))
    EXECUTE FUNCTION provisioning_count_closed();

-- Counts a moved cluster in its new region, and tells billing of that region.
CREATE FUNCTION provisioning_count_moved() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    -- In one order, because another cluster may be moving the other way.
    PERFORM FROM provisioning_region WHERE slug IN (OLD.region_id, NEW.region_id) ORDER BY slug FOR NO KEY UPDATE;
    UPDATE provisioning_region SET placed = greatest(placed - 1, 0) WHERE slug = OLD.region_id;
    UPDATE provisioning_region SET placed = placed + 1 WHERE slug = NEW.region_id;
    UPDATE billing_resource SET region = NEW.region_id WHERE id = NEW.id;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_moved
    AFTER UPDATE OF region_id ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.region_id <> NEW.region_id AND OLD.deleted_at IS NULL)
    EXECUTE FUNCTION provisioning_count_moved();

-- Returns the number of a cluster's present placement, also to a caller who may not read the cluster.
CREATE FUNCTION provisioning_placement(cluster uuid) RETURNS integer
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp
AS $$ SELECT placement FROM provisioning_cluster WHERE id = cluster $$;
