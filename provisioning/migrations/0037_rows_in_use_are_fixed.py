"""The database refuses to change what a cluster's digest takes from its size and region, whoever writes it."""

from django.db import migrations

FIX = """
CREATE FUNCTION provisioning_keep_size() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public AS $$
BEGIN
    IF EXISTS (
        SELECT FROM provisioning_cluster
        WHERE OLD.slug IN (plan_type_id, previous_size_id) AND deleted_at IS NULL AND release_id ~ '^[1-7][.]'
    ) THEN
        RAISE check_violation USING MESSAGE = 'Clusters use the size ' || OLD.slug || '. Add another size instead.';
    END IF;
    RETURN NEW;
END $$;

CREATE FUNCTION provisioning_keep_domain() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE check_violation USING MESSAGE = 'Clusters use the domain of ' || OLD.slug || '. Add another region instead.';
END $$;

CREATE TRIGGER size_in_use BEFORE UPDATE ON provisioning_plantype FOR EACH ROW
WHEN (
    (OLD.brokers, OLD.partitions, OLD.replication_factor, OLD.memory_mib, OLD.disk_mib, OLD.heap_mib, OLD.gateway)
    <> (NEW.brokers, NEW.partitions, NEW.replication_factor, NEW.memory_mib, NEW.disk_mib, NEW.heap_mib, NEW.gateway)
)
EXECUTE FUNCTION provisioning_keep_size();

CREATE TRIGGER domain_in_use BEFORE UPDATE OF domain ON provisioning_region FOR EACH ROW
WHEN (OLD.domain <> NEW.domain AND OLD.placed > 0)
EXECUTE FUNCTION provisioning_keep_domain();
"""

UNFIX = """
DROP TRIGGER domain_in_use ON provisioning_region;
DROP TRIGGER size_in_use ON provisioning_plantype;
DROP FUNCTION provisioning_keep_domain();
DROP FUNCTION provisioning_keep_size();
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0036_resizes_labels_and_exits")]
    operations = [migrations.RunSQL(FIX, UNFIX)]
