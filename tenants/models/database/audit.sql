-- No role may change or delete the audit trail. These functions are the only exceptions, and their helpers.

-- Deletes expired events. It keeps those of the last 90 days, whatever its caller asks for.
CREATE FUNCTION tenants_delete_old_events(ids uuid[]) RETURNS bigint
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
    WITH deleted AS (
        DELETE FROM tenants_auditevent WHERE id = ANY(ids) AND at < now() - interval '90 days' RETURNING 1
    )
    SELECT count(*) FROM deleted
$$;
REVOKE EXECUTE ON FUNCTION tenants_delete_old_events(ids uuid[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION tenants_delete_old_events(ids uuid[]) TO flowplane_system;

-- Returns what stands for the name of a closed account.
CREATE FUNCTION tenants_pseudonym(principal text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT 'closed-' || left(principal, 8)
$$;

-- Returns a regular expression that matches, in text or JSON, each address that an account has or ever confirmed,
-- unless another account has confirmed it.
CREATE FUNCTION tenants_address_pattern(account uuid) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT '(?<![[:alnum:]._+''-])('
        || coalesce(string_agg(DISTINCT regexp_replace(spelling, '([[:punct:]])', '\\\1', 'g'), '|'), '(?!)')
        || ')(?![[:alnum:]-]|[.][[:alnum:]])'
    FROM (
        SELECT email FROM tenants_user WHERE id = account
        UNION SELECT email FROM account_emailaddress WHERE user_id = account AND verified
        UNION SELECT changes -> 'email' ->> 1 FROM tenants_auditevent
            WHERE target_id = account::text AND action IN ('account.created', 'account.address_confirmed')
        UNION SELECT changes -> 'email' ->> 0 FROM tenants_auditevent
            WHERE target_id = account::text AND action = 'account.address_released'
        EXCEPT SELECT email FROM account_emailaddress WHERE user_id <> account AND verified
    ) AS own, LATERAL (VALUES (email), (left(substr(to_json(email)::text, 2), -1))) AS spellings (spelling)
$$;

-- Removes personal data from the events of a completed closure, and returns their number. It takes no text from its
-- caller, and never changes who did what, or when.
CREATE FUNCTION tenants_pseudonymize_audit(closure_id uuid) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    closure tenants_closure;
    account text;
    pattern text;
    changed bigint;
BEGIN
    SELECT * INTO STRICT closure FROM tenants_closure WHERE id = closure_id AND state = 'completed';
    IF closure.organization_id IS NOT NULL THEN
        UPDATE tenants_auditevent SET changes = '{}', source_address = '', request_id = '', actor_label = CASE
            WHEN actor_kind IN ('operator', 'system') THEN actor_label ELSE tenants_pseudonym(actor_id) END
        WHERE organization_id = closure.organization_id;
    ELSE
        account := closure.account_id;
        pattern := tenants_address_pattern(closure.account_id);
        UPDATE tenants_auditevent SET
            actor_label = CASE WHEN actor_id = account THEN tenants_pseudonym(account) ELSE actor_label END,
            source_address = CASE WHEN actor_id = account THEN '' ELSE source_address END,
            request_id = CASE WHEN actor_id = account THEN '' ELSE request_id END,
            changes = CASE WHEN target_id = account THEN '{}'
                ELSE regexp_replace(changes::text, pattern, tenants_pseudonym(account), 'gi')::jsonb END
        WHERE account IN (actor_id, target_id) OR (strpos(changes::text, '@') > 0 AND changes::text ~* pattern);
    END IF;
    GET DIAGNOSTICS changed = ROW_COUNT;
    RETURN changed;
END $$;
REVOKE EXECUTE ON FUNCTION tenants_pseudonymize_audit(closure_id uuid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION tenants_pseudonymize_audit(closure_id uuid) TO flowplane_system;

-- Returns the time before which no further event can appear, so that a reader who follows the trail misses none. A dump
-- is long, and writes nothing.
-- SECURITY DEFINER: only the owner sees the sessions of both other roles.
CREATE FUNCTION tenants_oldest_open_transaction() RETURNS timestamptz
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT pg_stat_clear_snapshot();
    SELECT least(statement_timestamp(), min(xact_start)) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()
        AND backend_type = 'client backend' AND application_name <> 'pg_dump'
$$;
