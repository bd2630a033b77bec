"""Lets the clock process delete old audit events. Its role still has no right to delete others."""

from django.db import migrations

DELETE_OLD_EVENTS = """
CREATE FUNCTION tenants_delete_old_events(ids uuid[]) RETURNS bigint
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
    WITH deleted AS (
        DELETE FROM tenants_auditevent WHERE id = ANY(ids) AND at < now() - interval '90 days' RETURNING 1
    )
    SELECT count(*) FROM deleted
$$;
REVOKE ALL ON FUNCTION tenants_delete_old_events FROM PUBLIC;
GRANT EXECUTE ON FUNCTION tenants_delete_old_events TO flowplane_system;
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0037_suspected_outages")]

    operations = [migrations.RunSQL(DELETE_OLD_EVENTS, "DROP FUNCTION tenants_delete_old_events")]
