-- The three database roles, the database, and their privileges.
--
-- The server's administrator runs this file (PostgreSQL 15 or newer). It is idempotent.
--   psql --no-psqlrc --dbname postgres --file config/sql/roles.sql
-- The administrator needs CREATEROLE and CREATEDB, which managed databases grant, and need not be a superuser.
--
--   flowplane_owner   owns the tables and runs the migrations; backs the database up, and restores it into a new one
--   flowplane_app     the web process: sees only the rows that row-level security lets its request see
--   flowplane_system  worker, clock, watch: sees all rows through table policies, not BYPASSRLS
--
-- No role gets a password here. Configure the authentication that your site uses: ALTER ROLE ... PASSWORD,
-- certificates, or peer as in the demo.

\set ON_ERROR_STOP on
SET client_min_messages = warning;

DO $$
DECLARE
    role_name text;
BEGIN
    IF current_setting('server_version_num')::int < 150000 THEN
        RAISE 'Flowplane needs PostgreSQL 15 or newer, and this server is %.', current_setting('server_version');
    END IF;
    FOREACH role_name IN ARRAY ARRAY['flowplane_owner', 'flowplane_app', 'flowplane_system'] LOOP
        IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = role_name) THEN
            EXECUTE format('CREATE ROLE %I', role_name);
        END IF;
        -- Only a superuser may name these attributes, even to leave them as they are.
        IF EXISTS (SELECT FROM pg_roles WHERE rolname = role_name AND (rolsuper OR rolbypassrls)) THEN
            EXECUTE format('ALTER ROLE %I NOSUPERUSER NOBYPASSRLS', role_name);
        END IF;
    END LOOP;
    -- An administrator who is not a superuser must be a member of a role to give it a database.
    IF NOT pg_has_role('flowplane_owner', 'USAGE') THEN
        EXECUTE format('GRANT flowplane_owner TO %I', current_user);
    END IF;
END
$$;

-- CREATEDB: a backup is restored into a new database, which then replaces the current one.
ALTER ROLE flowplane_owner LOGIN CREATEDB NOCREATEROLE;
-- NOINHERIT: membership alone grants nothing. The web process must run SET LOCAL ROLE explicitly.
ALTER ROLE flowplane_system LOGIN NOCREATEDB NOCREATEROLE;
ALTER ROLE flowplane_app LOGIN NOINHERIT NOCREATEDB NOCREATEROLE;
GRANT flowplane_system TO flowplane_app;
-- Lets a restore see their connections and, with --force, terminate them. The owner gains access to no further data.
GRANT flowplane_app, flowplane_system TO flowplane_owner;

-- A migration that waits for a lock blocks all later queries. It times out instead, and must be run again.
ALTER ROLE flowplane_owner SET lock_timeout = '5s';

-- A process that freezes in a transaction keeps its locks, such as a region's row, and blocks all others. The timeout
-- terminates its session. Only the operator page that previews the next action waits inside a transaction.
ALTER ROLE flowplane_app SET idle_in_transaction_session_timeout = '30s';
ALTER ROLE flowplane_system SET idle_in_transaction_session_timeout = '30s';

-- Flowplane closes a connection on which it has waited too long. The server must then stop that statement too.
ALTER ROLE flowplane_app SET client_connection_check_interval = '5s';
ALTER ROLE flowplane_system SET client_connection_check_interval = '5s';

SELECT 'CREATE DATABASE flowplane OWNER flowplane_owner ENCODING ''UTF8'' TEMPLATE template0'
WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'flowplane')
\gexec

REVOKE ALL ON DATABASE flowplane FROM PUBLIC;
GRANT CONNECT ON DATABASE flowplane TO flowplane_app, flowplane_system;

-- On some managed servers, such as Azure's, a new database's owner does not own its schema. A restore cannot change
-- that, so it starts from this empty database.
SELECT NOT rolsuper OR to_regrole('azure_pg_admin') IS NOT NULL AS is_managed FROM pg_roles WHERE rolname = current_user
\gset
\if :is_managed
    SELECT 'CREATE DATABASE flowplane_template OWNER flowplane_owner ENCODING ''UTF8'' TEMPLATE template0'
    WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'flowplane_template')
    \gexec
    REVOKE ALL ON DATABASE flowplane_template FROM PUBLIC;
    \connect flowplane_template
    ALTER SCHEMA public OWNER TO flowplane_owner;
\endif

\connect flowplane
SET client_min_messages = warning;

ALTER SCHEMA public OWNER TO flowplane_owner;
REVOKE ALL ON SCHEMA public FROM PUBLIC;
GRANT USAGE ON SCHEMA public TO flowplane_app, flowplane_system;

-- Applies to tables that migrations create later. A migration may revoke some of this (history is append-only).
ALTER DEFAULT PRIVILEGES FOR ROLE flowplane_owner IN SCHEMA public
    GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO flowplane_app, flowplane_system;
ALTER DEFAULT PRIVILEGES FOR ROLE flowplane_owner IN SCHEMA public
    GRANT USAGE, SELECT ON SEQUENCES TO flowplane_app, flowplane_system;
