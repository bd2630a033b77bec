"""Simulated time. Flowplane reads the time only from PostgreSQL, so one function there is replaced."""

from datetime import timedelta

from django.db import connection

from tenants.db_time import database_now

# A statement finds this function first once `pg_catalog` is last in the search path. Defaults are already bound.
INSTALL = """
CREATE SCHEMA simulated;
GRANT USAGE ON SCHEMA simulated TO PUBLIC;
CREATE FUNCTION simulated.statement_timestamp() RETURNS timestamptz LANGUAGE sql STABLE RETURN
    COALESCE(NULLIF(current_setting('simulated.now', true), '')::timestamptz, pg_catalog.statement_timestamp());
DO $$
DECLARE found record;
BEGIN
    FOR found IN SELECT * FROM information_schema.columns WHERE column_default = 'statement_timestamp()' LOOP
        EXECUTE format(
            'ALTER TABLE %I ALTER %I SET DEFAULT simulated.statement_timestamp()', found.table_name, found.column_name
        );
    END LOOP;
END $$;
"""


class DatabaseClock:
    """The time of the current connection, in seconds since the simulation began. It moves only when it is set."""

    def __init__(self):
        self._start = database_now().replace(microsecond=0) + timedelta(seconds=1)
        with connection.cursor() as cursor:
            cursor.execute("SET search_path = simulated, public, pg_catalog")
        self.set(0.0)

    def set(self, seconds):
        self.seconds = seconds
        with connection.cursor() as cursor:
            now = self._start + timedelta(seconds=seconds)
            cursor.execute("SELECT set_config('simulated.now', %s, false)", [now.isoformat()])

    def seconds_at(self, moment):
        return (moment - self._start).total_seconds()
