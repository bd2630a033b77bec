"""Adds the sign-in policy, members' names, and the time up to which the audit trail is complete."""

from django.db import migrations, models

# SECURITY DEFINER: only the owner sees the sessions of both other roles. A dump is long, and writes nothing.
OLDEST_OPEN = """
CREATE FUNCTION tenants_oldest_open_transaction() RETURNS timestamptz LANGUAGE sql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT pg_stat_clear_snapshot();
    SELECT least(statement_timestamp(), min(xact_start)) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()
        AND backend_type = 'client backend' AND application_name <> 'pg_dump'
$$
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0024_automation")]

    operations = [
        migrations.AddField(
            "organization",
            "requires_second_factor",
            models.BooleanField(default=False, db_default=False, editable=False),
        ),
        migrations.AddField(
            "membership", "display_name", models.CharField(max_length=100, default="", db_default="", editable=False)
        ),
        migrations.RunSQL([OLDEST_OPEN], "DROP FUNCTION tenants_oldest_open_transaction"),
    ]
