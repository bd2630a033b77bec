"""Grants and row-level security for billing's tables. Migrations have run this, so it must not change."""

from django.db import migrations

_OWN = "organization_id = NULLIF(current_setting('flowplane.organization', true), '')::uuid"
_ALL = "SELECT, INSERT, UPDATE, DELETE"


def grant(*tables, web="SELECT"):
    """The system may do everything, and the web process what `web` lists."""
    names = ", ".join(tables)
    sql = f"REVOKE ALL ON {names} FROM flowplane_app; GRANT {_ALL} ON {names} TO flowplane_system;"
    return migrations.RunSQL(sql + (f"GRANT {web} ON {names} TO flowplane_app;" if web else ""), migrations.RunSQL.noop)


def protect(*tables, web="SELECT"):
    """Like `grant`, but the web process reaches only the rows of its request's organization."""
    policies = "".join(
        f"""
        ALTER TABLE {table} ENABLE ROW LEVEL SECURITY;
        CREATE POLICY {table}_system ON {table} TO flowplane_system USING (true) WITH CHECK (true);
        CREATE POLICY {table}_app ON {table} TO flowplane_app USING ({_OWN}) WITH CHECK ({_OWN});
        """
        for table in tables
    )
    return migrations.RunSQL(grant(*tables, web=web).sql + policies, migrations.RunSQL.noop)
